"""No subscription disappears, the worker fetches an article, and the web process sees the worker's lock."""

import json
import time
from typing import Any

from web_client import call

session = ""
feeds: list[str] = []


def api(operation: str, **arguments: object) -> Any:
    while True:
        _, text = call("POST", "/api/", json.dumps({"op": operation, "sid": session, **arguments}))
        try:
            reply = json.loads(text)
            if reply["status"] == 0:
                return reply["content"]
        except ValueError:
            # Without its database, the application responds with HTML and the status 200.
            pass
        time.sleep(1)


def subscribe() -> None:
    url = f"http://site/feed.xml?{len(feeds)}"
    while api("subscribeToFeed", feed_url=url, category_id=0)["status"]["code"] > 1:
        time.sleep(1)
    feeds.append(url)


def has_articles() -> bool:
    listed = api("getFeeds", cat_id=-3)
    urls = sorted(feed["feed_url"] for feed in listed)
    assert urls == sorted(feeds), f"the subscriptions are {urls} instead of {feeds}"
    return any(feed["unread"] for feed in listed)


session = api("login", user="admin", password="password")["session_id"]
time.sleep(0.5)
subscribe()
time.sleep(1.5)
while not has_articles():
    # After an interrupted update, a feed is not fetched for ten minutes.
    subscribe()
    time.sleep(62)
while not api("getConfig")["daemon_is_running"]:
    time.sleep(1)

#!/usr/bin/python3
"""`write` changes three keys and compacts now and then. `watch` follows them from its last revision."""

import base64
import contextlib
import http.client
import json
import random
import sys
import time


def post(path: str, body: object) -> http.client.HTTPResponse:
    link = http.client.HTTPConnection("etcd", 2379, timeout=2)
    link.request("POST", "/v3/" + path, json.dumps(body))
    return link.getresponse()


def name(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def write() -> None:
    key = name(f"k{random.randrange(3)}")
    reply = json.load(post(random.choice(["kv/put", "kv/deleterange"]), {"key": key}))
    if random.random() < 0.2:
        json.load(post("kv/compaction", {"revision": reply["header"]["revision"]}))
        print("compacted at", reply["header"]["revision"])


class Watcher:
    seen = 1

    def watch(self) -> None:
        print("watching from", self.seen + 1)
        keys = {"key": name("k"), "range_end": name("l")}
        for line in post("watch", {"create_request": {**keys, "start_revision": self.seen + 1}}):
            result = json.loads(line)["result"]
            if "compact_revision" in result:
                self.seen = int(json.load(post("kv/range", keys))["header"]["revision"])
                print("listed at", self.seen)
                return
            for event in result.get("events", []):
                revision = int(event["kv"]["mod_revision"])
                if revision > self.seen + 1:
                    print("the watch skipped from", self.seen, "to", revision)
                self.seen = revision
            # Only a watch that resumes meets the bug, and faults end few of them.
            if "events" in result and random.random() < 0.3:
                time.sleep(0.3)
                return


work = write if sys.argv[1] == "write" else Watcher().watch
end = time.monotonic() + 11
while time.monotonic() < end:
    with contextlib.suppress(OSError, http.client.HTTPException, ValueError, KeyError):
        work()
    time.sleep(0.1)

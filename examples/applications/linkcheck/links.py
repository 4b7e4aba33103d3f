"""No accepted job disappears, and the worker finds the broken link."""

import re
import time

from web_client import call, soon


def submit() -> str:
    response, _ = call("POST", "/links?url=http://site/")
    assert response.status == 302, f"a submission has the status {response.status}"
    return response.headers["Location"]


def is_done(job: str) -> bool:
    response, page = call("GET", job)
    assert response.status == 200, f"{job} is lost"
    statuses = re.findall(r"<td>(\d+)</td>", page)
    assert statuses in ([], ["200", "200", "404"]), f"{job} reports {statuses}"
    return bool(statuses)


jobs = []
for _ in range(3):
    jobs.append(submit())
    time.sleep(0.6)
# A job has only one attempt, which a fault may end.
while not soon(lambda: is_done(jobs[-1])):
    jobs.append(submit())
assert len(set(jobs)) == len(jobs), f"two jobs have the same address: {jobs}"
print(sum(map(is_done, jobs)), "of", len(jobs), "jobs are done")

"""A job queue in a stream of Redis. Worker threads run a subprocess for each job, and take over stalled jobs."""

import subprocess
import sys
import threading

import redis  # type: ignore[import-not-found]
from web import Refused, serve

db = redis.Redis("redis", socket_timeout=2, socket_connect_timeout=1, decode_responses=True)
stopping = threading.Event()


def run_next_job(worker: str) -> None:
    jobs = db.xautoclaim("jobs", "workers", worker, min_idle_time=2000, count=1)[1]
    if not jobs:
        streams = db.xreadgroup("workers", worker, {"jobs": ">"}, count=1, block=1000)
        jobs = streams[0][1] if streams else []
    for entry, job in jobs:
        digest = subprocess.check_output(["cksum"], input=job["number"], text=True, timeout=5)
        transaction = db.pipeline().hset("results", job["number"], digest)
        transaction.xack("jobs", "workers", entry).xdel("jobs", entry).execute()


def work(worker: str) -> None:
    delay = 0.0
    while not stopping.wait(delay):
        try:
            run_next_job(worker)
            delay = 0
        except (redis.RedisError, subprocess.SubprocessError, OSError) as error:
            print(f"{worker} retries: {error}", file=sys.stderr)
            delay = min(2 * delay + 0.05, 1)


def submit(number: int) -> None:
    db.xadd("jobs", {"number": number})


def report(_: None) -> list[int]:
    if db.xlen("jobs"):
        raise Refused("jobs are pending")
    return [int(number) for number in db.hkeys("results")]


for name in ["first", "second"]:
    threading.Thread(target=work, args=[name]).start()
try:
    serve({"submit": submit, "report": report}, redis.RedisError)
finally:
    stopping.set()

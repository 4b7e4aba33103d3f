"""Shows a defect of APScheduler 3.11.4 without Seedfast. It asserts the wrong behaviour."""

from apscheduler.schedulers.background import BackgroundScheduler  # type: ignore[import-not-found]
from proxy import proxied_redis
from redis.backoff import NoBackoff  # type: ignore[import-not-found]
from redis.retry import Retry  # type: ignore[import-not-found]

with proxied_redis() as proxy:
    scheduler = BackgroundScheduler(timezone="UTC")
    scheduler.add_jobstore("redis", host="127.0.0.1", port=proxy.port, retry=Retry(NoBackoff(), 0))
    scheduler.start()
    scheduler.add_job("os:getpid", "interval", seconds=1)
    proxy.lose_request(b"HSET")
    scheduler._thread.join(30)
    assert scheduler.running and not scheduler._thread.is_alive()
    print("the scheduler's thread has ended, and `running` is true")

"""Shows a defect of TaskTiger 0.25.0 with redis-py 6.1.0, without Seedfast. It asserts the wrong behaviour."""

import sys
import time
from pathlib import Path
from tempfile import TemporaryDirectory

from proxy import proxied_redis
from redis import Redis  # type: ignore[import-not-found]
from tasktiger import TaskTiger, Worker  # type: ignore[import-not-found]


def touch(path: str) -> None:
    Path(path).touch()


# TaskTiger refuses the functions of `__main__`.
touch.__module__ = "tasks"
sys.modules["tasks"] = sys.modules[__name__]

with proxied_redis() as proxy, TemporaryDirectory() as directory:
    redis = Redis(host="127.0.0.1", port=proxy.port, decode_responses=True)
    config = {"ACTIVE_TASK_UPDATE_TIMEOUT": 1, "REQUEUE_EXPIRED_TASKS_INTERVAL": 1}
    tiger = TaskTiger(redis, config=config, setup_structlog=True)
    # The first task loads the scripts, and shows that tasks run.
    tiger.delay(touch, [f"{directory}/first"])
    Worker(tiger).run(once=True)
    tiger.delay(touch, [f"{directory}/second"])
    proxy.lose_reply(b"EVALSHA.*t:queued:default.*t:active:default")
    Worker(tiger).run(once=True)
    time.sleep(2)
    Worker(tiger).run(once=True)
    assert [path.name for path in Path(directory).iterdir()] == ["first"]
    assert tiger.get_queue_stats() == {"default": {"error": 1}}
    print("the second task is listed as failed, and has never run")

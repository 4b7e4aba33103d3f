"""Shows a defect of arq 0.28.0 without Seedfast. It asserts the wrong behaviour."""

import asyncio

from arq.connections import RedisSettings, create_pool  # type: ignore[import-not-found]
from proxy import Proxy, proxied_redis


async def enqueue(proxy: Proxy) -> None:
    pool = await create_pool(RedisSettings(host="127.0.0.1", port=proxy.port))
    proxy.lose_request(b"MULTI")
    assert await pool.enqueue_job("work") is None
    assert await pool.queued_jobs() == []
    print("enqueue_job returns None, and queues nothing")


with proxied_redis() as started:
    asyncio.run(enqueue(started))

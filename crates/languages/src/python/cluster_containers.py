"""A plugin of pytest: where a test asks Testcontainers for a database, it gets the server of cluster.toml.

A simulated node has no Docker. All containers of one kind are the same server, so their data is shared.
"""

from __future__ import annotations

import importlib
import os
import sys
import types
from collections.abc import Callable
from typing import Any
from urllib.parse import urlsplit


class Container:
    """Has the methods with which tests start a container and ask for its address."""

    variable = ""
    driver: str | None = None

    def __init__(self, *_: Any, **options: Any) -> None:
        self.url = urlsplit(os.environ[self.variable])
        self.port = self.url.port
        self.username = self.url.username
        self.password = "any" if self.username else None
        self.dbname = self.url.path[1:]
        self.driver = options.get("driver", options.get("dialect", self.driver))

    def start(self, *_: Any, **__: Any) -> Container:
        return self

    def stop(self, *_: Any, **__: Any) -> None:
        pass

    __enter__ = start
    __exit__ = stop

    def __getattr__(self, name: str) -> Callable[..., Container]:
        if name.startswith("with_"):
            return self.start
        raise AttributeError(f"the stand-in for a container has no `{name}`: add it to {__file__}")

    def get_container_host_ip(self) -> str | None:
        return self.url.hostname

    def get_exposed_port(self, _: int) -> int | None:
        return self.port

    def get_connection_url(self, **options: Any) -> str:
        driver = options.get("driver", self.driver)
        return self.url._replace(scheme=self.url.scheme + (f"+{driver}" if driver else "")).geturl()


class RedisContainer(Container):
    variable = "CLUSTER_REDIS_URL"

    def get_client(self, **options: Any) -> Any:
        return importlib.import_module("redis").Redis(self.url.hostname, self.port, **options)


class AsyncRedisContainer(RedisContainer):
    async def get_async_client(self, **options: Any) -> Any:
        return importlib.import_module("redis.asyncio").Redis(
            host=self.url.hostname, port=self.port, **options
        )


class PostgresContainer(Container):
    variable = "CLUSTER_POSTGRES_URL"
    driver = "psycopg2"


class MySqlContainer(Container):
    variable = "CLUSTER_MYSQL_URL"


def replace_module(name: str, *classes: type) -> None:
    module = types.ModuleType(name)
    vars(module).update({container.__name__: container for container in classes})
    sys.modules[name] = module


replace_module("testcontainers.redis", RedisContainer, AsyncRedisContainer)
replace_module("testcontainers.postgres", PostgresContainer)
replace_module("testcontainers.mysql", MySqlContainer)

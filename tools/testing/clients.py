"""Creates the redis-py clients of a test server or cluster, and closes those that a test leaves open."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import suppress
from typing import Any, NamedTuple
from weakref import WeakSet

lazy from redis import Redis, RedisCluster, RedisError
lazy from redis.asyncio import Redis as AsyncRedis
lazy from redis.asyncio import RedisCluster as AsyncRedisCluster


class _Use(NamedTuple):
    """An async client that has connected in an event loop."""

    owner: AppClients
    client: AsyncRedis | AsyncRedisCluster
    loop: asyncio.AbstractEventLoop


_closers: dict[_Use, AsyncGenerator[None]] = {}
"""Keeps the generators alive: a loop refers to them weakly, and may outlive the server or cluster."""


class AppClients:
    """The clients of one server or cluster. `options` are passed to from_url()."""

    def __init__(self) -> None:
        self._blocking: WeakSet[Redis | RedisCluster] = WeakSet()

    def plain(self, url: str, /, **options: Any) -> Redis:
        client: Redis = Redis.from_url(url, **options)
        self._blocking.add(client)
        return client

    def cluster(self, url: str, /, **options: Any) -> RedisCluster:
        client: RedisCluster = RedisCluster.from_url(url, **options)
        self._blocking.add(client)
        return client

    def async_plain(self, url: str, /, **options: Any) -> AsyncRedis:
        client: AsyncRedis = AsyncRedis.from_url(url, **options)
        pool: Any = client.connection_pool
        pool.get_connection = self._closing_with_loop(client, pool.get_connection)
        return client

    def async_cluster(self, url: str, /, **options: Any) -> AsyncRedisCluster:
        client: AsyncRedisCluster = AsyncRedisCluster.from_url(url, **options)
        patched: Any = client
        patched.initialize = self._closing_with_loop(client, client.initialize)
        return client

    def _closing_with_loop(
        self, client: AsyncRedis | AsyncRedisCluster, connect: Callable[..., Awaitable[Any]]
    ) -> Callable[..., Awaitable[Any]]:
        """Wraps the method by which a client connects. Only then is its loop known, since a synchronous
        fixture may have created it.
        """

        async def wrapper(*args: Any, **options: Any) -> Any:
            if (use := _Use(self, client, asyncio.get_running_loop())) not in _closers:
                _closers[use] = _closer(use)
                await anext(_closers[use])
            return await connect(*args, **options)

        return wrapper

    def close(self) -> None:
        """Closes the clients. While a loop is running, the async ones are left to the end of their loops."""
        for client in list(self._blocking):
            client.close()
        with suppress(RuntimeError):
            asyncio.get_running_loop()
            return
        for (owner, _, loop), closer in list(_closers.items()):
            if owner is self and not (loop.is_running() or loop.is_closed()):
                loop.run_until_complete(closer.aclose())


async def _closer(use: _Use) -> AsyncGenerator[None]:
    """Closes a client in its own loop, which usually ends before the fixtures are torn down.

    asyncio has no shutdown hook, but its runners close all suspended generators before they close the loop.
    """
    try:
        yield
    finally:
        del _closers[use]
        if not use.loop.is_closed():
            with suppress(RedisError, OSError):  # The test may have left a node dead or paused.
                # redis-py 5.0.0 has only close(), which later versions deprecate.
                await getattr(use.client, "aclose", use.client.close)()

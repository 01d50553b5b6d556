"""The node's event loop: asyncio's, which serves the stream connections while it waits.

A request thus costs one poll, and no iteration of the loop. Those are left for timers, datagrams and child
processes.
"""

from __future__ import annotations

import asyncio
import math
import selectors
from typing import Any

from starling.cluster.node.os.poller import Poller
from starling.cluster.node.os.readiness import FROM_SELECTOR

_WAIT_MAX_S = 3600.0


def _wait_ns(seconds: float | None) -> int:
    return math.ceil(1e9 * (_WAIT_MAX_S if seconds is None else min(seconds, _WAIT_MAX_S)))


class _Selector(selectors.DefaultSelector):
    """Watches the loop's own descriptors. They are in the poller's set too, so that they end its wait."""

    def __init__(self, poller: Poller) -> None:
        super().__init__()
        self._poller = poller

    def register(self, fileobj: Any, events: int, data: Any = None) -> selectors.SelectorKey:
        key = super().register(fileobj, events, data)
        self._poller.poll_set.register(key.fd, FROM_SELECTOR[events])
        return key

    def unregister(self, fileobj: Any) -> selectors.SelectorKey:
        key = super().unregister(fileobj)
        self._poller.poll_set.unregister(key.fd)
        return key

    def modify(self, fileobj: Any, events: int, data: Any = None) -> selectors.SelectorKey:
        self.unregister(fileobj)
        return self.register(fileobj, events, data)

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        self._poller.run(_wait_ns(timeout))
        # A poll of their own finds them even behind thousands of ready clients.
        return super().select(0)

    def close(self) -> None:
        super().close()
        self._poller.poll_set.close()


class EventLoop(asyncio.SelectorEventLoop):
    """An asyncio loop whose wait ends early if a connection's handler schedules something."""

    def __init__(self) -> None:
        self.poller = Poller(self)
        super().__init__(_Selector(self.poller))

    def call_soon(self, callback: Any, *args: Any, context: Any = None) -> asyncio.Handle:  # type: ignore[override]
        self.poller.return_within(0)
        return super().call_soon(callback, *args, context=context)

    def call_at(self, when: float, callback: Any, *args: Any, context: Any = None) -> asyncio.TimerHandle:  # type: ignore[override]
        self.poller.return_within(_wait_ns(when - self.time()))
        return super().call_at(when, callback, *args, context=context)

    def stop(self) -> None:
        self.poller.return_within(0)
        super().stop()

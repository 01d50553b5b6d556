"""The node's event loop: asyncio's, which serves the stream connections while it waits.

A request thus costs one poll, and no iteration of the loop. On a quiet node, the same holds for timers and
datagrams. Iterations are left for threads, child processes and outgoing connections.
"""

from __future__ import annotations

import asyncio
import math
import selectors
from contextlib import suppress
from typing import Any

from starling.cluster.node.os.poller import Poller
from starling.cluster.node.os.readiness import FROM_SELECTOR
from starling.cluster.node.os.timer_queue import TimerQueue

_WAIT_MAX_S = 3600.0


def _wait_ns(seconds: float | None) -> int:
    return math.ceil(1e9 * (_WAIT_MAX_S if seconds is None else min(seconds, _WAIT_MAX_S)))


class _Selector(selectors.DefaultSelector):
    """Watches the loop's own descriptors. They are in the poller's set too, so that they end its wait."""

    def __init__(self, poller: Poller, timers: TimerQueue) -> None:
        super().__init__()
        self._poller = poller
        self._timers = timers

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
        if self._timers.run(_wait_ns(timeout)):
            # The loop runs its timers after its readers. After a failure, ours are still due next time.
            with suppress(MemoryError):
                self._poller.loop.call_at(0, self._timers.fire_due)
        # A poll of their own finds them even behind thousands of ready clients.
        return super().select(0)

    def close(self) -> None:
        super().close()
        self._poller.poll_set.close()


class EventLoop(asyncio.SelectorEventLoop):
    """An asyncio loop whose wait ends early if a connection's handler schedules something."""

    def __init__(self) -> None:
        self.poller = Poller(self)
        self.timers = TimerQueue(self.poller)
        super().__init__(_Selector(self.poller, self.timers))

    def call_soon(self, callback: Any, *args: Any, context: Any = None) -> asyncio.Handle:  # type: ignore[override]
        self.timers.return_within(0)
        return super().call_soon(callback, *args, context=context)

    def call_at(self, when: float, callback: Any, *args: Any, context: Any = None) -> asyncio.TimerHandle:  # type: ignore[override]
        self.timers.return_within(_wait_ns(when - self.time()))
        return super().call_at(when, callback, *args, context=context)

    def stop(self) -> None:
        self.timers.return_within(0)
        super().stop()

"""Makes calls of a simulated World fail the way system calls do: EMFILE, ENOSPC, EIO, ENOMEM, MemoryError."""

from __future__ import annotations

import errno
import os
import random
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from starling.cluster.node.errors import error_text

ERRORS: Final = ("EMFILE", "ENOSPC", "EIO", "ENOMEM", "MemoryError")

_OPENS = frozenset(("files.read", "files.read_parts", "set_oom_score"))
_CREATES = frozenset(
    (
        *("files.write_atomically", "files.replace", "files.truncate", "files.rename"),
        *("files.make_folder", "files.lock", "files.sync_soon", "open_append"),
    )
)
_WRITES = frozenset(("file.write", "file.sync", "file.sync_soon", "files.sync_folder", "child"))
_METADATA = frozenset(("files.size_bytes", "files.remove", "files.enter"))
_SOCKETS = frozenset(("listen", "datagram", "accept", "connect", "resolve", "address_towards"))
_FORKS = frozenset(("fork_save", "fork_stream"))
_TRANSFERS = frozenset(("link.read", "datagram.send"))

SYSTEM_CALLS: Final = _OPENS | _CREATES | _WRITES | _METADATA | _SOCKETS | _FORKS | _TRANSFERS
"""The calls that can fail with an errno. `files.sync_folder` is the last step of write_atomically() and
rename(): when it fails, the new file is already in place. `child` is the work of a forked child."""

ALL_CALLS: Final = SYSTEM_CALLS | {"usage", "allocated"}

CALLS_BY_ERROR: Final = {
    "EMFILE": _OPENS | _CREATES | _SOCKETS | _FORKS,
    "ENOSPC": _CREATES | _WRITES,
    "EIO": _OPENS | _CREATES | _WRITES | _METADATA,
    "ENOMEM": SYSTEM_CALLS,
    "MemoryError": ALL_CALLS,
}
"""The calls that can fail with each error on a real machine."""

_MARK = "injected by the simulator"


def injected(error: Exception) -> Exception:
    """Marks an exception as deliberate, so that a node may survive it without failing the simulation."""
    error.add_note(_MARK)
    return error


def is_injected(error: BaseException | None) -> bool:
    """Whether the exception was injected, or explicitly raised `from` one that was."""
    return error is not None and (_MARK in getattr(error, "__notes__", ()) or is_injected(error.__cause__))


@dataclass(slots=True)
class _Rule:
    error: str
    calls: frozenset[str]
    skip: int
    times: int | None
    probability: float
    rng: random.Random


class ErrorInjector:
    """Holds the failure rules of one host. They apply to every process on the host until clear().

    `failed` lists the (call, error) pairs injected so far. If `trace` is a list, every call is added to it.
    """

    def __init__(self) -> None:
        self.failed: list[tuple[str, str]] = []
        self.trace: list[str] | None = None
        self._rules: list[_Rule] = []

    def fail(
        self,
        error: str,
        calls: Iterable[str] | None = None,
        *,
        skip: int = 0,
        times: int | None = None,
        probability: float = 1.0,
        seed: int = 0,
    ) -> None:
        """Makes `calls` (default: CALLS_BY_ERROR[error]) fail with one of ERRORS.

        The first `skip` of them succeed. Each later one fails with `probability`, at most `times` in all.
        """
        chosen = frozenset(CALLS_BY_ERROR.get(error, ()) if calls is None else calls)
        if error not in ERRORS or not chosen <= ALL_CALLS:
            raise ValueError(f"cannot inject {error} into {sorted(chosen - ALL_CALLS) or 'any call'}")
        self._rules.append(_Rule(error, chosen, skip, times, probability, random.Random(seed)))

    def clear(self) -> None:
        """Lets all calls succeed again."""
        self._rules.clear()

    def check(self, call: str) -> None:
        """Raises the error planned for this call, if any."""
        error = self._draw(call)
        if error is not None:
            raise error

    def reason(self, call: str) -> str:
        """Like check(), for calls that report failure through a callback. Returns the error text or ""."""
        error = self._draw(call)
        return "" if error is None else error_text(error)

    def _draw(self, call: str) -> Exception | None:
        if self.trace is not None:
            self.trace.append(call)
        for rule in self._rules:
            if call not in rule.calls or rule.times == 0:
                continue
            if rule.skip:
                rule.skip -= 1
            elif rule.rng.random() < rule.probability:
                if rule.times is not None:
                    rule.times -= 1
                self.failed.append((call, rule.error))
                if rule.error == "MemoryError":
                    return injected(MemoryError())
                number = getattr(errno, rule.error)
                return injected(OSError(number, os.strerror(number)))
        return None

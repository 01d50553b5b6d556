"""Makes a simulated node's system calls fail with EMFILE, ENOSPC, EIO, ENOMEM or MemoryError."""

from __future__ import annotations

import errno
import os
import random
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from starling.cluster.node.runtime.errors import error_text

ERRORS: Final = ("EMFILE", "ENOSPC", "EIO", "ENOMEM", "MemoryError")

_OPENS = frozenset(("files.read", "files.read_parts", "set_oom_score"))
_CREATES = frozenset(
    (
        *("files.write_atomically", "files.replace", "files.truncate", "files.rename"),
        *("files.make_folder", "files.lock", "open_append"),
    )
)
_WRITES = frozenset(("file.write", "file.sync", "file.sync_soon", "files.sync_folder", "child"))
_METADATA = frozenset(("files.size_bytes", "files.remove", "files.enter"))
_SOCKETS = frozenset(("listen", "datagram", "accept", "connect", "resolve", "address_towards"))
_FORKS = frozenset(("fork_save", "fork_stream"))
_TRANSFERS = frozenset(("link.read", "datagram.send"))

SYSTEM_CALLS: Final = _OPENS | _CREATES | _WRITES | _METADATA | _SOCKETS | _FORKS | _TRANSFERS
"""The names of the simulated file, socket and fork calls that can be made to fail with an errno.

`child` stands for any I/O in a forked child. `files.sync_folder` is the fsync of the directory after a file
was renamed or atomically replaced. If that fsync fails, the new file is already in place.
"""

ALL_CALLS: Final = SYSTEM_CALLS | {"usage", "allocated"}

CALLS_BY_ERROR: Final = {
    "EMFILE": _OPENS | _CREATES | _SOCKETS | _FORKS,
    "ENOSPC": _CREATES | _WRITES,
    "EIO": _OPENS | _CREATES | _WRITES | _METADATA,
    "ENOMEM": SYSTEM_CALLS,
    "MemoryError": ALL_CALLS,
}
"""Maps each injectable error to the names of the system calls that can fail with it on a real machine."""

_MARK = "injected by the simulator"


def injected(error: Exception) -> Exception:
    """Marks an exception as injected on purpose, and returns it. Any unmarked exception that a node leaves
    unhandled fails the simulation.
    """
    error.add_note(_MARK)
    return error


def is_injected(error: BaseException | None) -> bool:
    """Returns whether the simulator injected this exception on purpose, or injected one of its causes (`raise
    from`).
    """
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
    """Decides which system calls fail on one simulated machine. Rules added with fail() survive node
    restarts, until clear().

    `failed` lists the (call, error) pairs injected so far. If `trace` is a list, the name of every call is
    added to it.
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
        """Makes the named system calls fail with `error`, such as "ENOSPC". By default, all calls that can
        get that error on a real machine fail.

        The first `skip` calls succeed. Each later one fails with `probability`, at most `times` in all.
        """
        chosen = frozenset(CALLS_BY_ERROR.get(error, ()) if calls is None else calls)
        if error not in ERRORS or not chosen <= ALL_CALLS:
            raise ValueError(f"cannot inject {error} into {sorted(chosen - ALL_CALLS) or 'any call'}")
        self._rules.append(_Rule(error, chosen, skip, times, probability, random.Random(seed)))

    def clear(self) -> None:
        """Removes all injected errors, so that system calls succeed again."""
        self._rules.clear()

    def check(self, call: str) -> None:
        """Raises OSError or MemoryError if a rule added with fail() makes the named system call fail now."""
        error = self._draw(call)
        if error is not None:
            raise error

    def reason(self, call: str) -> str:
        """Returns the error message if the named system call should fail now, and "" otherwise.

        It is for calls that report failure through a callback instead of an exception.
        """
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

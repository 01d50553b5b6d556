"""Compares the fast path with the pre-execution checks that it skips."""

from __future__ import annotations

from starling.cluster.engine import checks
from starling.cluster.engine.routed import STREAM_CHECKS

_PROBES = [b"GET k", b"SET k v", b"PING", b"FLUSHALL", b"PUBLISH c m", b"EVAL return 0", b"EXEC"]
_WITH_EFFECTS = (checks.check_memory, checks.limit_tracking_table)


def takes_fast_path(server, session, request: bytes | list[bytes] = b"SET k v") -> bool:
    argv = request.split() if isinstance(request, bytes) else request
    engine, slot = server.runner, session.slot
    entry = engine.command_table.find(argv)
    is_hot = entry is not None and not (entry.is_container or "protected" in entry.flags)
    try:
        return is_hot and engine.executor.fast_path.allows(session, entry, argv)
    finally:
        session.slot = slot


def skipped_checks(server, session, *requests: list[bytes]) -> list[str]:
    """Returns the checks that these or some typical requests would skip now, although they would fail."""
    engine, found = server.runner, []
    for argv in (*requests, *map(bytes.split, _PROBES)):
        if takes_fast_path(server, session, argv):
            entry = engine.command_table.find(argv)
            queued = engine._queued(session) if entry.name == "exec" else []
            request = checks.Request(server, session, argv, entry, queued)
            found += [
                f"{entry.name} skips {check.__name__}"
                for check in (checks.CHECKS if session.origin.stream is None else STREAM_CHECKS)
                if check not in _WITH_EFFECTS and check(server, request) is not checks.PASS
            ]
    return found

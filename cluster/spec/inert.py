"""The directives that CONFIG SET takes and that change nothing here, each with the reason.

A redis.conf that is in use must work unchanged, and so must the tools that set them. The tests hold this list
against the code: what is not in it is read somewhere, and what is in it is not (but for INFO).
"""

from __future__ import annotations

from typing import Final

_REASONS: Final = {
    "clients keep their TLS sessions themselves, in tickets, for as long as OpenSSL has it": ""
    "tls-session-cache-size tls-session-cache-timeout",
    "memory is Python's to hand out and to take back, and moves nothing": "activedefrag "
    "active-defrag-ignore-bytes active-defrag-threshold-lower active-defrag-threshold-upper "
    "active-defrag-cycle-min active-defrag-cycle-max active-defrag-max-scan-fields jemalloc-bg-thread",
    "Python's dicts grow by themselves, each in one go": "activerehashing",
    "what is large is let go of bit by bit, however its key has gone": "lazyfree-lazy-server-del "
    "lazyfree-lazy-user-del replica-lazy-flush",
    "what is due has a timer of its own, and the rest its turn ten times a second": "hz dynamic-hz",
    "keys that have expired are removed until none are left, in a quarter of the time": ""
    "active-expire-effort",
    "a crash leaves Python's traceback in the log": "crash-log-enabled crash-memcheck-enabled",
    "who loads a file gives way to others by time, not by bytes": "loading-process-events-interval-bytes",
    "the process keeps the title that its command line gives it": "proc-title-template",
    "there is no warning that it could silence": "ignore-warnings",
    "each payload is checked all through, whoever sends it": "sanitize-dump-payload",
    "a forked child writes the file, and fsyncs it once at its end": "rdb-save-incremental-fsync "
    "aof-rewrite-incremental-fsync",
    "replicas are sent each write without delay": "repl-disable-tcp-nodelay",
    "a replica that cannot carry out a write, or keep it on disk, says so in its log and goes on": ""
    "propagation-error-behavior replica-ignore-disk-write-errors",
}

INERT: Final = {name: reason for reason, names in _REASONS.items() for name in names.split()}
"""Reasons by the directives' names."""

"""What becomes of a command that has taken long, or whose time is wanted whatever it is: SLOWLOG, LATENCY."""

from __future__ import annotations

from starling.cluster.engine.command_table import CommandEntry
from starling.cluster.server.latency import shortened
from starling.cluster.server.redaction import redacted
from starling.cluster.server.server import Server
from starling.cluster.session.session import Session


def note_duration(
    server: Server, session: Session, entry: CommandEntry, argv: list[bytes], usec: int
) -> None:
    """Tells whoever is to know that a command took this many microseconds."""
    options, statistics, unix_s = server.options, server.statistics, server.clock.now_ms // 1000
    if options.latency_tracking:
        entry.stats.count(shortened(usec))
    if 0 <= options.slowlog_log_slower_than <= usec and "skip_slowlog" not in entry.flags:
        statistics.add_slowlog_entry(
            redacted(entry.name, argv), usec, unix_s, session.address, session.name, options.slowlog_max_len
        )
    if 0 < options.latency_monitor_threshold * 1000 <= usec:
        event = "fast-command" if "fast" in entry.flags else "command"
        statistics.add_latency_sample(event, unix_s, usec // 1000)

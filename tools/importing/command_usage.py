"""Finds the commands in the source's statistics that the target would refuse."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator

from starling.tools.lib.client.connection import Client, ServerError
from starling.tools.lib.console.units import counted
from starling.tools.lib.nodes.keyspace import select_refusal

_BETWEEN_SERVERS = ("cluster|syncslots", "cluster|flushslot", "trimslots", "sentinel", "_ft.")
_OUR_OWN = ("ft.syndump", "ft.config", "shardlog")
"""A backup or rehearsal runs these, and reports what it finds."""


def usage_warnings(
    servers: Iterable[dict[str, str]], target: Client, *, gains_slots: bool, is_listed: bool
) -> Iterator[str]:
    """`servers` has the source's INFO replies. `gains_slots` means that only the target spreads a database.

    `is_listed` means that the source's SHARDLOG was shown, so that no guess about slots is needed.
    """
    calls: Counter[str] = Counter()
    replica_calls: Counter[str] = Counter()
    for fields in servers:
        counter = calls if fields["role"] == "master" else replica_calls
        for name, value in fields.items():
            if name.startswith("cmdstat_"):
                counter[name.removeprefix("cmdstat_")] += int(value.split(",")[0].removeprefix("calls="))
    # A replica also counts the writes of its primary, so it adds only commands that no primary has run.
    calls.update({name: count for name, count in replica_calls.items() if not calls[name]})
    names = [
        name
        for name, _ in (+calls).most_common()
        if not name.lower().startswith((*_BETWEEN_SERVERS, *_OUR_OWN))
    ]
    [described] = target.pipeline([("COMMAND", "INFO", "ping", *names)])
    if isinstance(described, ServerError):
        yield f"cannot tell which of the source's commands the target has: {described}"
        return
    refused, limited = [], []
    not_on_shards = ("swapdb", "move") if calls["move"] and select_refusal(target, 1) else ("swapdb",)
    for name, entry in zip(names, described[1:], strict=True):
        text = f"{name.replace('|', ' ').upper()} ({counted(calls[name], 'call')})"
        if entry is None or (gains_slots and name in not_on_shards):
            refused.append(text)
        elif gains_slots and (name == "exec" or b"movablekeys" in entry[2] or entry[3] != entry[4]):
            limited.append(text)
    if refused:
        yield f"the source has run commands that the target would refuse: {', '.join(refused)}"
    if limited and not is_listed:
        yield f"the source has run commands whose keys must share a slot on shards: {', '.join(limited)}"

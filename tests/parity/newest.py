"""Sends a family's random requests to Starling, Redis 8.8 and Valkey 9.1, and lets the two peers vote.

The peers differ from each other in many details. Where they agree, Starling must agree with them too, except
for the fields and wordings that NEWER_FIELDS and KEPT list.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing

from tests.parity.compare import Command, difference
from tests.parity.drive import LATER, LOOKS_IN_ANY_ORDER, SOON, Case, Differs, Family, ask, drawn_key
from tests.parity.event_listener import EventListener
from tests.support.frames import Frame, frames, without_fields
from tests.support.local import Local
from tests.support.oracle import Oracle

NEWER_FIELDS = frozenset(
    b"idmp-duration idmp-maxsize pids-tracked iids-tracked iids-added iids-duplicates nacked-count".split()
)
"""Reply fields that Redis 7.4 lacks."""

_SEPARATOR = (b"PUBLISH", b"__keyevent@0__:separator", b"the next command")
"""Sent after each command, so that the events of a whole pipeline can be told apart."""

KEPT: dict[str, Callable[[Command, Frame], bool]] = {
    "the DUMP format is that of Redis 7.0, and an encoding can depend on a value's history": lambda args, _: (
        args[0] in (b"DUMP", b"RESTORE") or args[:2] == (b"OBJECT", b"ENCODING")
    ),
    "the wording of errors is that of Redis 7.0": lambda _, theirs: theirs.text.startswith(b"ERR Unbalanced"),
    "SORT takes an empty weight for 0": lambda _, theirs: b"scores can't be converted" in theirs.text,
    "LSET refuses an index of 19 digits, which overflows in the peers": lambda args, _: (
        args[0] == b"LSET" and len(args[2]) >= 19
    ),
}
"""Where Starling stays with Redis 7.0 although both peers differ. Each predicate gets the request in upper
case and the peers' reply.
"""


def vote(peers: Sequence[Oracle], family: Family, case: Case) -> int:
    """Plays a test case and returns the number of requests on which all three servers agreed. Raises Differs
    if Starling is outvoted on a reply or on keyspace events.

    The case ends early if a write had different outcomes, because the servers then hold different data.
    """
    local = Local(protocol=case.protocol, now_ms=time.time_ns() // 1_000_000)
    local.options.enable_debug_command = "yes"
    questions = [each for each in (*family.state, "TYPE KEY", "PEXPIRETIME KEY") if "KEY" in each]
    script = [*case.options, *case.script, *(ask(each, key) for each in questions for key in family.keys)]
    script = [each for each in script if each[0] not in (SOON, LATER) and drawn_key(each) is None]
    agreed = 0
    for at, (replies, events) in enumerate(_outcomes(local, peers, case.protocol, script)):
        command, args = script[at], tuple(map(bytes.upper, script[at]))
        ours, redis, valkey = (without_fields(each, NEWER_FIELDS) for each in replies)
        matches = [ours == each or family.same(command, ours, each) for each in (redis, valkey)]
        is_outvoted = not any(matches) and (redis == valkey or family.same(command, redis, valkey))
        if is_outvoted and not any(is_kept(args, redis) for is_kept in KEPT.values()):
            raise Differs(
                difference(script[: at + 1], case.protocol, *(b"%r" % each for each in replies[:2]))
            )
        if all(matches):
            agreed += 1
            if events[0] != events[1] == events[2] and args[0] not in LOOKS_IN_ANY_ORDER:
                raise Differs(difference(script[: at + 1], case.protocol, *events[:2]))
            continue
        spec = local.engine.lookup(command)
        if spec is not None and "readonly" not in spec.flags and {each.kind for each in replies} != {b"-"}:
            break
    return agreed


def _outcomes(
    local: Local, peers: Sequence[Oracle], protocol: int, script: Sequence[Command]
) -> Iterator[tuple[tuple[Frame, ...], tuple[bytes, ...]]]:
    """Runs the commands on all servers. Yields the replies and the keyspace events of each command, first
    Starling's and then the peers'.
    """
    requests = [each for command in script for each in (command, _SEPARATOR)]
    replies, events = [], []
    with ExitStack() as stack:
        for peer in peers:
            peer.connection(protocol).pipeline([[b"FLUSHALL"], [b"SELECT", b"0"]])
        listeners = [stack.enter_context(closing(EventListener(peer, local))) for peer in peers]
        replies.append(b"".join(local.raw(*each) for each in requests))
        replies += [peer.connection(protocol).pipeline(requests) for peer in peers]
        for listener in listeners:
            ours, theirs = listener.take_events()
            events += [theirs] if events else [ours, theirs]
    by_command = zip(*(each.split(_SEPARATOR[2])[:-1] for each in events), strict=True)
    return zip(zip(*(frames(each)[::2] for each in replies), strict=True), by_command, strict=True)

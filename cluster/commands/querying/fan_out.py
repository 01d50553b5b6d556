"""The entry node's side of a request: it asks the shards until each slot has exactly one answer.

A slot is in one question at a time, and is asked for again only if that shard has declined it or failed.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from starling.cluster.commands.querying.messages import Answer, Question, decode_slots
from starling.cluster.commands.querying.slices import DEFAULT_TIMEOUT_MS, POSTPONE, TIMED_OUT, Calls
from starling.cluster.search.budget import Budget
from starling.cluster.server.context import Context
from starling.cluster.server.node_calls import BRIEF_WAIT_MS, LASTING_OBSTACLES, NodeCall, NodeCalls
from starling.cluster.spec.errors import CommandError
from starling.cluster.spec.uncertain import Uncertain
from starling.protocol.gossip import slotset
from starling.protocol.gossip.slotset import without
from starling.protocol.resp.reader import ReplyReader
from starling.protocol.resp.types import ErrorReply, Reply

if TYPE_CHECKING:
    from starling.cluster.search.steps import Steps

_TEMPORARY: Final = (b"TRYAGAIN ", b"NOREPLICAS ", b"UNBLOCKED ", b"BUSY ")
_REPEATABLE: Final = (Uncertain.NOT_ACKNOWLEDGED, Uncertain.DELETION)
"""A shard recognizes a change that it has made, so it can be asked again."""
_NOT_SERVED: Final = b"CLUSTERDOWN they have no serving owner, or a move is half open. See `starling status`"
_GRACE_MS: Final = 250
"""Lets a shard report its own timeout, before it counts as silent."""
_PAUSE_MAX_MS: Final = 200
_NO_TIMEOUT_MS: Final = 24 * 3600 * 1000
_RANGES_SHOWN: Final = 20

Answered = tuple[str, int, Answer]
"""A node id, the slots that it has answered for, and its answer."""


class Part(NamedTuple):
    """The result for some keys. While slots move, a node can give several parts."""

    node_id: str
    chunks: list[bytes]


@dataclass(slots=True)
class Coverage:
    """The answers so far, and the slots that are `left`."""

    wanted: int
    left: int
    parts: list[Part] = field(default_factory=list)
    statistics: list[bytes] = field(default_factory=list)
    error: bytes = b""
    targets: dict[int, tuple[str, int]] = field(default_factory=dict)
    """The node that has the rest of a slot, and the config epoch of the source that said so."""
    skipped: dict[int, list[bytes]] = field(default_factory=dict)

    def add(self, node_id: str, slots: int, answer: Answer) -> None:
        self.left = without(self.left, slots)
        self.parts.append(Part(node_id, answer.chunks))
        self.statistics.append(answer.statistics)
        self.error = self.error or answer.error
        for slot, target_id, keys in answer.moving:
            self.left |= 1 << slot
            self.targets[slot] = target_id.decode(), answer.config_epoch
            self.skipped[slot] = list(dict.fromkeys(self.skipped.get(slot, []) + keys))

    def checked_parts(self) -> list[Part]:
        if self.error:
            raise CommandError(self.error)
        return self.parts


def _is_temporary(error: bytes) -> bool:
    return error.startswith(_TEMPORARY) or any(each.matches(error) for each in _REPEATABLE)


class SlotFanOut:
    """One request of a client. A timeout of 0 means none. `argv` is what the shards get."""

    def __init__(self, ctx: Context, timeout_ms: int | None, argv: list[bytes]) -> None:
        assert ctx.server.core is not None
        self._ctx, self._core, self._argv = ctx, ctx.server.core, argv
        self._now_ms = ctx.clock.monotonic_ms
        limit_ms = DEFAULT_TIMEOUT_MS if timeout_ms is None else timeout_ms or _NO_TIMEOUT_MS
        self._deadline_ms = self._now_ms() + min(limit_ms, _NO_TIMEOUT_MS) + _GRACE_MS
        self._has_answers = False
        self._obstacles: dict[str, bytes] = {}
        self._stuck_ms = self._lasting_ms = 0
        self.budget = Budget(ctx.server.queries.memory)
        """Counts the parts, until the next call that returns some."""

    def run(self, steps: Calls[Reply]) -> Calls[Reply]:
        """Between its calls, a request takes turns with other large queries."""
        running = self.budget.memory.running
        try:
            while True:
                step = POSTPONE if self.budget.must_wait() else next(steps)
                if step is not None and step is not POSTPONE:
                    running.pop(self.budget, None)
                elif self._now_ms() > self._deadline_ms and not self._obstacles:
                    return TIMED_OUT
                else:
                    running[self.budget] = None
                yield step
        except StopIteration as end:
            reply: Reply = end.value
            return reply
        finally:
            steps.close()
            running.pop(self.budget, None)
            self.budget.close()

    def cover(self, slots: int, task: bytes | Callable[[str], bytes] = b"") -> Calls[Coverage]:
        """Runs the request once for each key of `slots`. `task` can depend on the node id."""
        self.budget.close()
        coverage, self._stuck_ms, rounds = Coverage(slots, slots), 0, 0
        while True:
            left = coverage.left
            answers = yield from self._ask(self._questions(coverage, task))
            coverage = yield from self._accept(coverage, answers, rounds)
            if not coverage.left:
                return coverage
            pause_ms, rounds = self._pause_ms(coverage.left), rounds + 1
            if coverage.left == left and rounds > 1:
                yield NodeCalls((), pause_ms)

    def _accept(self, coverage: Coverage, answers: list[Answered], _rounds: int) -> Calls[Coverage]:
        """Adds the answers of a round. A subclass may leave some out, or start again with a new coverage."""
        for node_id, slots, answer in answers:
            coverage.add(node_id, slots, answer)
        yield from ()
        return coverage

    def _shared_fields(self, _is_alone: bool) -> tuple[bytes, bytes]:
        """Returns the `version` and `statistics` of a round's questions."""
        return b"", b""

    def _replace_refusal(self, _node_id: str, error: bytes) -> Answer:
        """Takes a shard's lasting error, which came instead of an answer."""
        raise CommandError(error)

    def _questions(self, coverage: Coverage, task: bytes | Callable[[str], bytes]) -> dict[str, Question]:
        """If a target does not answer, the next round asks the slot's owner again."""
        targets, coverage.targets = coverage.targets, {}
        rest = without(coverage.left, slotset.from_slots(targets)) if targets else coverage.left
        wanted = {
            peer.node_id: slots for peer in self._core.members.primaries if (slots := peer.owned & rest)
        }
        for slot, (node_id, _) in targets.items():
            wanted[node_id] = wanted.get(node_id, 0) | 1 << slot
        questions = {}
        version, statistics = self._shared_fields(len(wanted) == 1 and not coverage.parts)
        for node_id, slots in wanted.items():
            followed = {slot: epoch for slot, (target_id, epoch) in targets.items() if target_id == node_id}
            skipped = [key for slot, keys in coverage.skipped.items() if slots >> slot & 1 for key in keys]
            text = task(node_id) if callable(task) else task
            questions[node_id] = Question(version, text, slots, followed, skipped, statistics)
        return questions

    def _ask(self, questions: dict[str, Question]) -> Calls[list[Answered]]:
        """Returns the answers that cover any slots."""
        calls = [NodeCall(node_id, self._argv, each.encode()) for node_id, each in questions.items()]
        if calls:
            yield NodeCalls(calls, self._deadline_ms - self._now_ms(), self.budget)
        answers = []
        self._obstacles = {call.node_id: call.obstacle for call in calls if call.obstacle}
        # The merge makes a second copy of the replies.
        self.budget.hold_result(sum([sum(map(len, call.reply)) for call in calls]))
        for call in calls:
            items = yield from self._read(call)
            if items is None:
                continue
            answer = Answer(*items[: len(Answer._fields)])
            if _is_temporary(answer.error):
                self._obstacles[call.node_id] = answer.error
            elif slots := questions[call.node_id].slots ^ decode_slots(answer.declined):
                answers.append((call.node_id, slots, answer))
        return answers

    def _read(self, call: NodeCall) -> Steps[Any]:
        """Returns the reply, or None after an obstacle."""
        reader, replies = ReplyReader(), []
        for number, piece in enumerate(call.reply):
            if number:
                yield
            reader.feed(piece)
            replies += reader.replies()
        call.reply = ()
        if replies and type(error := replies[0]) is ErrorReply:
            if not _is_temporary(error):
                return self._replace_refusal(call.node_id, error)
            call.obstacle = error
        if call.obstacle:
            self._obstacles[call.node_id] = call.obstacle
            return None
        return replies[0]

    def _pause_ms(self, left: int) -> int:
        """Returns the wait before another round, or raises CommandError if the time is up."""
        core, now_ms = self._core, self._now_ms()
        lasting = [each for each in self._obstacles.items() if each[1].startswith(LASTING_OBSTACLES)]
        is_lasting = lasting or core.slot_map.uncovered  # Any such slot makes all shards decline.
        self._stuck_ms = self._stuck_ms or now_ms
        end_ms = min(self._deadline_ms, self._stuck_ms + self._ctx.server.options.standalone_wait_ms)
        if is_lasting:
            self._lasting_ms = self._lasting_ms or now_ms
            end_ms = min(end_ms, self._lasting_ms + BRIEF_WAIT_MS)
        elif not self._obstacles:  # A tunnel that reopens after a refusal is no progress.
            self._lasting_ms = 0
        if now_ms >= self._deadline_ms and self._has_answers and not is_lasting:
            raise CommandError(TIMED_OUT)  # In each round, a shard allows itself the whole TIMEOUT.
        if now_ms >= end_ms:
            raise CommandError(self._with_address(*lasting[0]) if lasting else self._unanswered(left))
        return min(1 + (now_ms - self._stuck_ms) // 4, _PAUSE_MAX_MS, end_ms - now_ms)

    def _with_address(self, node_id: str, error: bytes) -> bytes:
        """The errors of routing speak of "the key's node", but a query has no key."""
        peer = self._core.peers.get(node_id)
        return (
            error
            if peer is None
            else error.replace(b"key's node", b"primary " + peer.client_address.encode())
        )

    def _unanswered(self, left: int) -> bytes:
        """While the cluster is down, every shard declines. So this names the slots that are the cause."""
        down = [peer for peer in self._core.members.primaries if peer.seems_down()]
        slots = (self._core.slot_map.uncovered | sum(peer.owned for peer in down)) or left
        ranges = slotset.to_ranges(slots)
        text = slotset.ranges_text(ranges[:_RANGES_SHOWN], ", ", is_short=True)
        text += " and others" if len(ranges) > _RANGES_SHOWN else ""
        causes = [*(self._obstacles.get(peer.node_id) for peer in down), *self._obstacles.values()]
        reason = next(filter(None, causes), _NOT_SERVED).partition(b" ")[2]
        return b"MASTERDOWN No shard answered for slots %b: %b" % (text.encode(), reason)

"""The I/O that the core has queued for the server: messages, log lines and saves of nodes.conf."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable

from starling.cluster.core.effects import Address, Effect, Persist, Send, ServingChanged, Trace
from starling.cluster.core.peers import Peer
from starling.cluster.core.state.environment import Environment
from starling.protocol.gossip.identity import IdCheck, IdInUse, IdStatus
from starling.protocol.gossip.messages import Message, RumorAcks, Rumors, Update

SLOT_SAVE_DELAY_MS = 500
"""The delay for saving only which other node owns a slot. A restarted node learns that again by gossip."""
SAVE_DELAY_MS = 20
"""How long a non-critical change may wait to be saved in nodes.conf, so that many share one write.

A reshard changes the view thousands of times.
"""
SAVE_MAX_MS = 30_000
"""A disk that has hung for longer does not extend timeouts any further."""
CONTACTS_MAX = 64


def is_about_capabilities(message: Message) -> bool:
    """Returns whether the message is the query for a node's capabilities, or the answer."""
    match message:
        case Rumors(rumors=()) | RumorAcks(acks=()):
            return True
    return False


def needs_id(message: Message) -> bool:
    """Returns whether only the process that holds its node id may send or handle the message."""
    return not (isinstance(message, IdCheck | IdStatus | IdInUse) or is_about_capabilities(message))


class Outbox:
    """Invariant: a save comes before the messages of the input that asked for it."""

    def __init__(self, env: Environment, me: Peer, header: Callable[[], tuple[str, int]]) -> None:
        self._env = env
        self._me = me
        self.header = header
        """Returns the first two fields of every message: this node's id and current epoch."""
        self.effects: list[Effect] = []
        self.to_myself: deque[Message] = deque()
        self.messages_sent: dict[str, int] = {}
        self.by_link: set[str] = set()
        """The ids of the members that UDP does not reach (membership/tcp_fallback.py)."""
        self.came_by_link = False
        """Whether the current message arrived over TCP."""
        self.is_muted = False
        """Whether messages are dropped because this process does not hold its node id (identity.py)."""
        self.contacts: dict[Address, None] = {}
        """The addresses of the latest dropped messages, at which members may be found."""
        self.is_durable = True
        """After save_in_background(), this is False from a durable change until the server's ConfigSaved."""
        self.save_ms = 0
        """How long a save of nodes.conf currently takes on this node."""
        self.save_due_ms: int | None = None
        self._saves_in_background = self._save_now = self._save_durable = False
        self._effects_seen = 0
        self._persist_at: int | None = None

    def emit(self, effect: Effect) -> None:
        # One slot change reports this several times in a row, and each makes the server recheck its clients.
        if type(effect) is not ServingChanged or not self._ends_with(effect):
            self.effects.append(effect)

    def _ends_with(self, effect: Effect) -> bool:
        return len(self.effects) > self._effects_seen and self.effects[-1] == effect

    def emit_first(self, effect: Effect) -> None:
        """Queues an effect ahead of the others of this input, which may let postponed requests run."""
        self.effects.insert(self._effects_seen, effect)

    def trace(self, level: str, text: str) -> None:
        self.effects.append(Trace(level, text))

    def send(self, to: Peer | Address, message: Message, *, reliable: bool = False) -> None:
        """Queues a bus message for a member or an address, unless that is refused or unknown."""
        if to is self._me:
            self.to_myself.append(message)  # A candidate or proposer may also be a voter.
            return
        if isinstance(to, Peer):
            if to.is_refused and not is_about_capabilities(message):
                return
            reliable = reliable or to.node_id in self.by_link
            address, receiver = Address(to.host, to.bus_port), "" if to.handshake else to.node_id
        else:
            address, receiver = Address(to.host, to.port), ""
        if not address.host or not address.port:
            return
        if self.is_muted and needs_id(message):
            self.note_contact(address)
            return
        self.messages_sent[message.kind] = self.messages_sent.get(message.kind, 0) + 1
        self.effects.append(Send(address, message, reliable, receiver))

    def mute(self, *, is_muted: bool) -> None:
        self.is_muted, self.contacts = is_muted, {}

    def note_contact(self, address: Address) -> None:
        self.contacts[Address(address.host, address.port)] = None
        if len(self.contacts) > CONTACTS_MAX:
            del self.contacts[next(iter(self.contacts))]

    def send_claim(self, to: Peer, claimant: Peer) -> None:
        """Sends a member's role, config epoch and slots directly, instead of waiting for gossip."""
        self.send(to, Update(*self.header(), claimant.claim_fact()))

    def answer(self, to: Peer, message: Message) -> None:
        """Replies to the message being handled, over TCP if it came that way, since UDP may be blocked."""
        self.send(to, message, reliable=self.came_by_link)

    def answer_by_link(self, by_link: bool) -> None:
        self.came_by_link = by_link

    def use_tcp(self, node_id: str) -> None:
        self.by_link.add(node_id)

    def use_udp(self, node_id: str) -> None:
        self.by_link.discard(node_id)

    def next_to_myself(self) -> Message:
        return self.to_myself.popleft()

    def save(self, *, now: bool = False, durable: bool = False, delay_ms: int = SAVE_DELAY_MS) -> None:
        """Schedules a write of nodes.conf, by default within `delay_ms`.

        With `now`, the file is written before the messages that result from the current event are sent, so
        the change survives a process crash. With `durable`, the messages that rely on it (durability.py) also
        wait for its fsync.
        """
        if now or durable:
            self._save_now = True
            self._save_durable = self._save_durable or durable
            self.is_durable &= not (durable and self._saves_in_background)
        elif self.save_due_ms is None or self.save_due_ms > self._env.now_ms + delay_ms:
            self.save_due_ms = self._env.now_ms + delay_ms

    @property
    def disk_allowance_ms(self) -> int:
        """The time to add to the timeout of a request to the voters, to allow for slow disks. Both the sender
        and the voter may have to finish two saves.
        """
        return 4 * min(self.save_ms, SAVE_MAX_MS)

    def save_in_background(self) -> None:
        self._saves_in_background = True

    def note_save_time(self, save_ms: int) -> None:
        self.save_ms = save_ms

    def config_saved(self) -> None:
        self.is_durable = True

    def end_input(self, render: Callable[[], str]) -> None:
        """Queues a write of nodes.conf, if one is due, ahead of the messages that this input has produced.

        A vote, epoch or incarnation number is therefore on disk before any other node learns of it. Several
        changes in one batch of output share one write, because the text is rendered only when it is written.
        """
        if self._save_now or (self.save_due_ms is not None and self._env.now_ms >= self.save_due_ms):
            persist = Persist(render, self._save_durable)
            self._save_now, self._save_durable, self.save_due_ms = False, False, None
            if self._persist_at is None:
                self._persist_at = self._effects_seen
                self.effects.insert(self._persist_at, persist)
            elif persist.durable:
                self.effects[self._persist_at] = persist
        self._effects_seen = len(self.effects)

    def take(self) -> list[Effect]:
        effects, self.effects = self.effects, []
        self._effects_seen, self._persist_at = 0, None
        return effects

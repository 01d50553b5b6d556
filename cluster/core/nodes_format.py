"""nodes.conf and CLUSTER NODES: the view as Redis's text, and back.

    id ip:port@bus-port[,hostname[,tls-port=N][,shard-id=ID]] flags primary ping-sent pong-received
        config-epoch link-state slots...
    vars currentEpoch N lastVoteEpoch M incarnation I [inSync R] [inSyncKept K]

The line of variables comes last, so a file cut short anywhere is known by its absence. Redis, which writes
into the old file, may leave blank lines behind it, and people edit: neither they nor the order of the lines
matter. `incarnation` (none above it was given) and what is said of who is in sync (cluster.core.sync_records)
are our own words; Redis passes over variables that it does not know.

Source: https://redis.io/docs/latest/commands/cluster-nodes/
"""

from __future__ import annotations

from dataclasses import dataclass, field
from functools import lru_cache
from operator import attrgetter

from starling.cluster.core.failover import sync_records
from starling.cluster.core.peers import Peer
from starling.cluster.core.state import State
from starling.protocol.gossip import slotset
from starling.protocol.gossip.messages import VERSION_MAX, SyncRecord

_ID_LENGTH = 40
_HEX = frozenset("0123456789abcdef")
_STRETCH_SLOTS = 2048
_STRETCH = (1 << _STRETCH_SLOTS) - 1
_FLAGS = frozenset(
    ("myself", "master", "slave", "fail?", "fail", "handshake", "noaddr", "nofailover", "noflags")
)


class CorruptNodesConf(Exception):
    """nodes.conf does not parse; str() says in which line, and why."""


def flags_text(state: State, peer: Peer) -> str:
    """A node's flags as CLUSTER NODES has them."""
    flags = ["myself"] if peer is state.me else []
    if not peer.handshake:
        flags.append("slave" if peer.is_replica else "master")
    if peer.failed:
        flags.append("fail")
    elif peer.suspected:
        flags.append("fail?")
    if peer.handshake:
        flags.append("handshake")
    if peer.no_address:
        flags.append("noaddr")
    if peer.no_failover:
        flags.append("nofailover")
    return ",".join(flags)


def link_state(state: State, peer: Peer) -> str:
    return "connected" if peer is state.me or peer.reachable else "disconnected"


def node_line(state: State, peer: Peer, port: int, more: str = "") -> str:
    """One line of CLUSTER NODES, or of nodes.conf, which says `more` behind the address. A replica is shown
    with its primary's config epoch."""
    # A replica may be known before its primary is, and after that one was forgotten: as in Redis it has none.
    primary = state.peers.get(peer.primary_id) if peer.is_replica and peer.primary_id else None
    epoch = (primary or peer).config_epoch
    made_of = (port, more, peer is state.me, primary is None, epoch, _shown(peer))
    if peer.line_made_of != made_of:
        peer.line_made_of = made_of
        peer.line = _line(state, peer, port, more, "-" if primary is None else primary.node_id, epoch)
    if peer is not state.me or not (state.migrating or state.importing):
        return peer.line
    moves = [(slot, f" [{slot}->-{to}]") for slot, to in state.migrating.items()]
    moves += [(slot, f" [{slot}-<-{source}]") for slot, source in state.importing.items()]
    return peer.line + "".join([text for _, text in sorted(moves)])


_shown = attrgetter(
    "node_id", "host", "bus_port", "hostname", "is_replica", "primary_id", "handshake", "failed", "suspected",
    "no_address", "no_failover", "ping_sent_ms", "pong_received_ms", "reachable", "owned",
)  # fmt: skip
"""What else a line is made of: each slot that moves has all lines written, and one or two are new."""


def _line(state: State, peer: Peer, port: int, more: str, primary_id: str, epoch: int) -> str:
    name = f",{peer.hostname}" if peer.hostname or more else ""
    return (
        f"{peer.node_id} {peer.host}:{port}@{peer.bus_port}{name}{more} "
        f"{flags_text(state, peer)} {primary_id} {peer.ping_sent_ms} {peer.pong_received_ms} {epoch} "
        f"{link_state(state, peer)}{_slots_text(peer.owned)}"
    )


def _slots_text(slots: int) -> str:
    """The ranges of a node's slots. Where those were dealt at random they are thousands, and are put together
    from stretches of the map: a slot that moves changes one or two."""
    ranges = slotset.few_ranges(slots)
    if ranges is not None:
        return "".join([f" {first}" if first == last else f" {first}-{last}" for first, last in ranges])
    firsts = slotset.without(slots, slots << 1)
    lasts = slotset.without(slots, slots >> 1 | firsts)
    stretches = range(0, slots.bit_length(), _STRETCH_SLOTS)
    return "".join([_bounds_text(at, firsts >> at & _STRETCH, lasts >> at & _STRETCH) for at in stretches])


@lru_cache(maxsize=1024)
def _bounds_text(start: int, firsts: int, lasts: int) -> str:
    """What is written of the ranges that begin in a stretch, and of those of more than one slot that end
    there."""
    bounds = [(slot, f" {start + slot}") for slot in slotset.to_slots(firsts)]
    bounds += [(slot, f"-{start + slot}") for slot in slotset.to_slots(lasts)]
    return "".join([text for _, text in sorted(bounds)])


def saved_text(state: State) -> str:
    """What nodes.conf has to hold."""
    members = [peer for peer in state.peers.values() if not peer.handshake]
    lines = [node_line(state, peer, peer.port, _saved_words(peer)) for peer in members]
    lines.append(
        f"vars currentEpoch {state.current_epoch} lastVoteEpoch {state.last_vote_epoch} "
        f"incarnation {state.saved_incarnation}"
    )
    if state.sync_records:
        lines[-1] += f" inSync {sync_records.to_text(state.sync_records.values())}"
    if state.last_in_sync:
        lines[-1] += f" inSyncKept {','.join(state.last_in_sync)}"
    return "\n".join(lines) + "\n"


def _saved_words(peer: Peer) -> str:
    """What only nodes.conf says of a node: its port for TLS, and its shard's id where that is not the id of
    its primary."""
    port = f",tls-port={peer.tls_port}" if peer.tls_port else ""
    return f"{port},shard-id={peer.shard_id}" if peer.shard_id else port


@dataclass(slots=True)
class SavedView:
    """What nodes.conf held. `peers` have their slots in `claims`."""

    me: Peer
    peers: list[Peer] = field(default_factory=list)
    migrating: dict[int, str] = field(default_factory=dict)
    importing: dict[int, str] = field(default_factory=dict)
    current_epoch: int = 0
    last_vote_epoch: int = 0
    incarnation: int = 0
    sync_records: dict[str, SyncRecord] = field(default_factory=dict)
    last_in_sync: tuple[str, ...] = ()


def parse(text: str) -> SavedView:
    """The snapshot in this text. Raises CorruptNodesConf."""
    return _Parser(text).parse()


class _Parser:
    def __init__(self, text: str) -> None:
        self._lines = text.split("\n")
        self._number = 0
        self._me: Peer | None = None
        self._peers: dict[str, Peer] = {}
        self._moves: list[tuple[int, str, str]] = []
        self._claimed = 0
        self._sync_records: dict[str, SyncRecord] = {}
        self._sync_kept: tuple[str, ...] = ()

    def _fail(self, reason: str) -> CorruptNodesConf:
        return CorruptNodesConf(f"line {self._number}: {reason}")

    def parse(self) -> SavedView:
        variables = None
        for line in self._lines:
            self._number += 1
            words = line.split()
            if words and self._number == len(self._lines):
                raise self._fail("the file ends in the middle of a line")
            if words and words[0] == "vars":
                variables = self._vars(words)
            elif words:
                self._node(words)
        if variables is None:
            raise self._fail("there is no line of vars: the file is cut short")
        if self._me is None:
            raise self._fail("no line is about this node itself")
        return self._snapshot(self._me, variables)

    def _snapshot(self, me: Peer, variables: dict[str, int]) -> SavedView:
        if me.is_replica and me.primary_id is None:
            raise self._fail("whom this node itself follows has to be known")
        for peer in self._peers.values():
            if peer.primary_id is not None and peer.primary_id not in self._peers:
                raise self._fail(f"unknown primary {peer.primary_id}")
        moves = {mark: {slot: to for slot, kind, to in self._moves if kind == mark} for mark in "><"}
        for node_id in (*moves[">"].values(), *moves["<"].values()):
            if node_id not in self._peers:
                raise self._fail(f"a slot moves to or from an unknown node {node_id}")
        return SavedView(
            me,
            list(self._peers.values()),
            moves[">"],
            moves["<"],
            max(variables["currentEpoch"], *(peer.config_epoch for peer in self._peers.values())),
            variables["lastVoteEpoch"],
            variables.get("incarnation", 0),
            self._sync_records,
            self._sync_kept,
        )

    def _number_in(self, word: str, maximum: int) -> int:
        if not (word.isascii() and word.isdigit()) or len(word) > 20 or int(word) > maximum:
            raise self._fail(f"bad number {word[:40]!r}")
        return int(word)

    def _id(self, word: str) -> str:
        if len(word) != _ID_LENGTH or not _HEX.issuperset(word):
            raise self._fail(f"bad node id {word[:60]!r}")
        return word

    def _vars(self, words: list[str]) -> dict[str, int]:
        if len(words) % 2 == 0:
            raise self._fail("a variable has no value")
        pairs = dict(zip(words[1::2], words[2::2], strict=True))
        try:
            self._sync_records = sync_records.from_text(pairs.get("inSync", ""))
            self._sync_kept = sync_records.ids_from_text(pairs.get("inSyncKept", ""))
        except ValueError as error:
            raise self._fail(f"bad inSync: {error}") from error
        known = ("currentEpoch", "lastVoteEpoch", "incarnation")
        variables = {
            name: self._number_in(value, VERSION_MAX - 1) for name, value in pairs.items() if name in known
        }
        for name in known[:2]:
            if name not in variables:
                raise self._fail(f"no {name}")
        return variables

    def _node(self, words: list[str]) -> None:
        if len(words) < 8:
            raise self._fail("a node has at least eight words")
        peer = self._address(self._id(words[0]), words[1])
        if peer.node_id in self._peers:
            raise self._fail("the node is there twice")
        flags = words[2].split(",")
        if not _FLAGS.issuperset(flags):
            raise self._fail(f"unknown flags {words[2][:60]!r}")
        if words[3] != "-":
            peer.primary_id = self._id(words[3])
        peer.is_replica = "slave" in flags
        if peer.is_replica or peer.shard_id == peer.node_id:
            peer.shard_id = ""
        if peer.primary_id is not None and not peer.is_replica:
            raise self._fail("only a slave has a primary")
        for word in words[4:6]:
            self._number_in(word, VERSION_MAX - 1)
        peer.config_epoch = self._number_in(words[6], VERSION_MAX - 1)
        peer.failed = "fail" in flags
        peer.suspected = "fail?" in flags
        peer.no_failover = "nofailover" in flags
        peer.no_address = "noaddr" in flags
        self._slots(peer, words[8:], is_me="myself" in flags)
        self._peers[peer.node_id] = peer
        if "myself" in flags:
            if self._me is not None:
                raise self._fail("a second line says myself")
            self._me = peer

    def _address(self, node_id: str, word: str) -> Peer:
        address, _, hostname = word.partition(",")
        hostname, *others = hostname.split(",")
        words = dict(other.split("=", 1) for other in others if "=" in other)
        shard_id = self._id(words["shard-id"]) if "shard-id" in words else ""
        host_port, at, bus_port = address.partition("@")
        host, colon, port = host_port.rpartition(":")
        if not (at and colon):
            raise self._fail(f"bad address {word[:80]!r}")
        ports = self._number_in(port, 65535), self._number_in(bus_port, 65535)
        tls_port = self._number_in(words.get("tls-port", "0"), 65535)
        return Peer(node_id, host, *ports, hostname, tls_port, shard_id=shard_id)

    def _slots(self, peer: Peer, words: list[str], *, is_me: bool) -> None:
        for word in words:
            if word.startswith("["):
                self._move(word, is_me)
                continue
            first_word, dash, last_word = word.partition("-")
            first = self._number_in(first_word, slotset.SLOTS - 1)
            last = self._number_in(last_word, slotset.SLOTS - 1) if dash else first
            if last < first:
                raise self._fail(f"bad range of slots {word[:40]!r}")
            claimed = slotset.from_ranges([(first, last)])
            if claimed & self._claimed:
                raise self._fail(f"slots {word[:40]} are there twice")
            self._claimed |= claimed
            peer.claims |= claimed
        if peer.is_replica:
            # redis-server lets a replica have slots of which nobody else knows (ADDSLOTS there).
            peer.claims = 0

    def _move(self, word: str, is_me: bool) -> None:
        slot, dash, rest = word[1:-1].partition("-")
        if word[-1] != "]" or not dash or rest[:2] not in (">-", "<-") or not is_me:
            raise self._fail(f"bad slot {word[:60]!r}")
        self._moves.append((self._number_in(slot, slotset.SLOTS - 1), rest[0], self._id(rest[2:])))

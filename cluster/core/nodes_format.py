"""Formats and parses the text of nodes.conf and CLUSTER NODES, in Redis's format.

    id ip:port@bus-port[,hostname[,field=value...]] flags primary ping-sent pong-received
        config-epoch link-state slots...
    vars currentEpoch N format 2 lastVoteEpoch M incarnation I [voters V] [inSync R] [reelecting E]
        [openVotes V] [inSyncKept K] [migrations S] [departed D] [clusterId C] [founding F [committed 1]]
        [setAside A] [autopilot P] end 1

The fields after the hostname are `tls-port`, `shard-id` and Valkey's four `client-*` fields.

The vars line is written last, so a truncated file is recognized by its absence. The parser accepts blank
lines and any line order, because Redis overwrites the file in place and people edit it. `incarnation` (an
upper bound on the incarnations used), the in-sync variables (records_text.py), and `migrations` and
`departed` (the slots that this node is handing over or has moved away, migrations/) are Starling's own. Redis
ignores variables that it does not know. The variables from `clusterId` on belong to discovery/ and
autopilot/.

An editor may drop the final newline, so its absence does not prove that the vars line was truncated. `format`
therefore announces that `end` closes the line. It comes before lastVoteEpoch, where Redis's line ends.

Source: https://redis.io/docs/latest/commands/cluster-nodes/

- `handOverEpoch`: this node raises currentEpoch when it hands over a slot (slots/forgotten.py).
- `databases`: every member has had several databases (membership/database_switch.py).
- `archiving`: it is odd while the cluster expects an archiver (state/archiving.py).
- `busKeys`: the members' public keys (state/member_keys.py).
- `forgotten`: the nodes that CLUSTER FORGET has removed (state/tombstones.py).
- `joinKeys`: no member runs release 2.0 any more, so a hash or a certificate admits none.
- `clusterId`: the cluster's id.
- `founding`: during a founding, the seeds' ids, the founder's first. `committed` is 1 once the seed cannot
  give it up.
- `setAside`: the node's former id during its removal.
- `voterList`: the agreed list of voters, and the ballot and proposal for the next.
- `voters`: the list of an unsharded cluster of release 2.0, until it is converted. So long, the node can
  return to that release.
- `spread`: the spread databases, with their version. Without it, they are all spread, or with `voters` none.
- `autopilot`: in Base64, the shape, the drained and the last 4,096 removed nodes, the term, the record and
  the node's last step.
"""

from __future__ import annotations

from dataclasses import field, replace
from functools import lru_cache
from operator import attrgetter

from starling.cluster.core import records_text
from starling.cluster.core.data import migration_records, saved_autopilot, saved_data
from starling.cluster.core.data.migration_records import HANDED_OVER, SlotMigration
from starling.cluster.core.data.saved_autopilot import SavedAutopilot
from starling.cluster.core.peers import Peer
from starling.cluster.core.settings import NO_CLIENT_ENDPOINT, ClientEndpoint
from starling.cluster.core.state import parts
from starling.cluster.core.state.granted_votes import GrantedVotes
from starling.cluster.core.state.member_keys import keys_from_text
from starling.cluster.core.state.state import State
from starling.cluster.core.state.tombstones import tombstones_from_text
from starling.cluster.core.state.voters import NO_LIST, SavedVoterList
from starling.protocol.gossip import slotset
from starling.protocol.gossip.messages import VERSION_MAX, SyncRecord, Tombstone, VoterList
from starling.protocol.spread import UNDATED, DatedSpread, parse_dated_spread
from starling.protocol.values import mutable

_UNSHARDED = "cluster-unsharded:"
"""Precedes the incarnation while a database is whole. Release 2.0 then refuses a file without `voters`,
instead of deleting keys by their hash slots.
"""
_CHUNK_BYTES = 32
_BITS_OF_BYTE = tuple(tuple(bit for bit in range(8) if byte >> bit & 1) for byte in range(256))
_CLIENT_FIELDS = ("client-ipv4", "client-ipv6", "client-tcp-port", "client-tls-port")
_FLAGS = frozenset(
    ("myself", "master", "slave", "fail?", "fail", "handshake", "noaddr", "nofailover", "noflags")
)


class CorruptNodesConf(Exception):
    """nodes.conf is invalid. str() gives the line number and the reason."""


def flags_text(members: parts.Members, peer: Peer) -> str:
    """Returns a node's comma-separated flags, as shown by CLUSTER NODES."""
    flags = ["myself"] if peer is members.me else []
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


def link_state(members: parts.Members, peer: Peer) -> str:
    return "connected" if peer is members.me or peer.reachable else "disconnected"


def node_line(
    members: parts.Members, slot_map: parts.SlotMap, peer: Peer, host: str, port: int, more: str = ""
) -> str:
    """Returns a node's line of CLUSTER NODES or nodes.conf. `more` is appended to the address field.

    A replica is shown with its primary's config epoch.
    """
    # A replica's primary may not be known yet, or may have been forgotten. As in Redis, it is shown as "-".
    primary = members.peers.get(peer.primary_id) if peer.is_replica and peer.primary_id else None
    epoch = (primary or peer).config_epoch
    key = (host, port, more, peer is members.me, primary is None, epoch, _shown(peer))
    if peer.line_key != key:
        peer.line_key = key
        peer.line = _line(members, peer, f"{host}:{port}", more, primary.node_id if primary else "-", epoch)
    if peer is not members.me or not (slot_map.migrating or slot_map.importing):
        return peer.line
    moves = [(slot, f" [{slot}->-{to}]") for slot, to in slot_map.migrating.items()]
    moves += [(slot, f" [{slot}-<-{source}]") for slot, source in slot_map.importing.items()]
    return peer.line + "".join([text for _, text in sorted(moves)])


_shown = attrgetter(
    "node_id", "bus_port", "hostname", "is_replica", "primary_id", "handshake", "failed", "suspected",
    "no_address", "no_failover", "ping_sent_ms", "pong_received_ms", "reachable", "owned",
)  # fmt: skip
"""Returns the Peer fields that a line of CLUSTER NODES shows. They form the cache key of that line.

Lines are cached because each slot move rewrites nodes.conf but changes only a line or two.
"""


def _line(members: parts.Members, peer: Peer, address: str, more: str, primary_id: str, epoch: int) -> str:
    name = f",{peer.hostname}" if peer.hostname or more else ""
    return (
        f"{peer.node_id} {address}@{peer.bus_port}{name}{more} "
        f"{flags_text(members, peer)} {primary_id} {peer.ping_sent_ms} {peer.pong_received_ms} {epoch} "
        f"{link_state(members, peer)}{_slots_text(peer.owned)}"
    )


def _slots_text(slots: int) -> str:
    """Formats a slot bitmap as the ranges in a CLUSTER NODES line, such as " 0-99 200".

    Randomly assigned slots form thousands of ranges. Their text is built from cached chunks of the slot
    space, since moving a slot changes only one or two chunks.
    """
    ranges = slotset.few_ranges(slots)
    if ranges is not None:
        return "".join([f" {first}" if first == last else f" {first}-{last}" for first, last in ranges])
    return _fragmented_text(slots)


@lru_cache(maxsize=64)
def _fragmented_text(slots: int) -> str:
    size = slotset.SLOTS // 8
    starts = slotset.without(slots, slots << 1)
    firsts = starts.to_bytes(size, "little")
    lasts = slotset.without(slots, slots >> 1 | starts).to_bytes(size, "little")
    return "".join(
        [
            _bounds_text(8 * at, firsts[at : at + _CHUNK_BYTES], lasts[at : at + _CHUNK_BYTES])
            for at in range(0, size, _CHUNK_BYTES)
        ]
    )


@lru_cache(maxsize=4096)
def _bounds_text(start: int, firsts: bytes, lasts: bytes) -> str:
    """Formats the slot ranges in one chunk of the slot space, which begins at slot `start`. The bitmaps
    `firsts` and `lasts` mark where ranges start (" N") and end ("-N").
    """
    return "".join(
        [
            f"{' ' if first >> bit & 1 else '-'}{start + 8 * index + bit}"
            for index, (first, last) in enumerate(zip(firsts, lasts, strict=True))
            for bit in _BITS_OF_BYTE[first | last]
        ]
    )


def saved_text(state: State) -> str:
    """Returns the full contents of nodes.conf."""
    management, local_copy = state.management, state.local_copy
    members = [peer for peer in state.members.peers.values() if not peer.handshake]
    lines = [
        node_line(state.members, state.slot_map, peer, peer.host, peer.port, _saved_fields(peer))
        for peer in members
    ]
    lines.append(
        f"vars currentEpoch {state.epochs.current} format 2 lastVoteEpoch {state.epochs.last_vote} "
        f"incarnation {_UNSHARDED * management.spread.has_whole}{state.members.saved_incarnation}"
    )
    if not state.env.settings.write_acks:
        lines[-1] += " handOverEpoch 1"
    if state.env.settings.allows_databases:
        lines[-1] += " databases 1"
    if state.archiving.changes:
        lines[-1] += f" archiving {state.archiving.changes}"
    if state.member_keys.are_saved and state.members.others:
        lines[-1] += f" busKeys {state.member_keys.to_text()}"
    if state.tombstones.entries:
        lines[-1] += f" forgotten {state.tombstones.text}"
    if state.members.others and not state.member_keys.has_old_members:
        lines[-1] += " joinKeys 1"
    lines[-1] += _voting_text(state)
    if state.promises.longest_ms:
        lines[-1] += f" promiseMs {state.promises.longest_ms}"
    if local_copy.last_in_sync:
        lines[-1] += f" inSyncKept {','.join(local_copy.last_in_sync)}"
    if local_copy.served_id:
        lines[-1] += f" servedId {local_copy.served_id}"
    if local_copy.saved_data is not None:
        lines[-1] += f" savedData {local_copy.saved_data.to_text()}"
    if handed_over := [each for each in state.slot_map.own_migrations.values() if each.phase in HANDED_OVER]:
        lines[-1] += f" migrations {migration_records.to_text(handed_over)}"
    if state.slot_map.departed:
        lines[-1] += f" departed {migration_records.slots_text(state.slot_map.departed)}"
    if management.cluster_id:
        lines[-1] += f" clusterId {management.cluster_id}"
    if management.is_founding:
        lines[-1] += (
            f" founding {','.join(management.founding_seeds)}{' committed 1' * management.is_committed}"
        )
    if management.retired_id:
        lines[-1] += f" setAside {management.retired_id}"
    if management.dated_spread != UNDATED:
        lines[-1] += f" spread {management.dated_spread}"
    if autopilot := saved_autopilot.to_text(management.saved):
        lines[-1] += f" autopilot {autopilot}"
    return "\n".join(lines) + " end 1\n"


def _voting_text(state: State) -> str:
    """Returns the variables that bind this node as a voter."""
    text = ""
    if state.votes.records:
        text += f" inSync {records_text.to_text(state.votes.records.values())}"
    if shards := records_text.shards_to_text(state.votes.records.values()):
        text += f" inSyncShards {shards}"
    if reelecting := state.votes.reelecting():
        text += f" reelecting {','.join(reelecting)}"
    if votes := state.votes.open_votes():
        text += f" openVotes {records_text.votes_to_text(votes)}"
    voters = state.voters
    if voters.is_converting or not (state.management.spread or voters.saved.agreed.version):
        text += f" voters {records_text.voters_to_text(voters.old_list or NO_LIST)}"
    if voters.saved != SavedVoterList():
        text += f" voterList {records_text.voter_list_to_text(voters.saved)}"
    return text


def _saved_fields(peer: Peer) -> str:
    """Returns the address fields that only nodes.conf has, where they are set."""
    text = f",tls-port={peer.tls_port}" if peer.tls_port else ""
    if peer.client_endpoint != NO_CLIENT_ENDPOINT:
        pairs = zip(_CLIENT_FIELDS, peer.client_endpoint, strict=True)
        text += "".join(f",{name}={value}" for name, value in pairs if value)
    return f"{text},shard-id={peer.shard_id}" if peer.shard_id else text


@mutable
class SavedView:
    """The parsed contents of nodes.conf. Each peer's slots are in its `claims`."""

    me: Peer = field(init=False)
    peers: list[Peer] = field(default_factory=list)
    migrating: dict[int, str] = field(default_factory=dict)
    importing: dict[int, str] = field(default_factory=dict)
    current_epoch: int = 0
    last_vote_epoch: int = 0
    incarnation: int = 0
    has_hand_over_epoch: bool = False
    allows_databases: bool = False
    archiving: int = 0
    bus_keys: dict[str, bytes] | None = None
    tombstones: list[Tombstone] = field(default_factory=list)
    uses_join_keys: bool = False
    promise_ms: int = 0
    sync_records: dict[str, SyncRecord] = field(default_factory=dict)
    granted_votes: GrantedVotes = field(default_factory=GrantedVotes)
    last_in_sync: tuple[str, ...] = ()
    migrations: dict[str, SlotMigration] = field(default_factory=dict)
    departed: int = field(default=0, repr=False)
    served_id: str = ""
    data: saved_data.SavedData | None = None
    cluster_id: str = ""
    founding_seeds: tuple[str, ...] = ()
    is_committed: bool = False
    retired_id: str = ""
    autopilot: SavedAutopilot = field(default_factory=SavedAutopilot)
    voters: VoterList | None = None
    voter_list: SavedVoterList = field(default_factory=SavedVoterList)
    spread: DatedSpread = UNDATED

    @property
    def is_blank(self) -> bool:
        """Whether the node has never been in a cluster."""
        return len(self.peers) == 1 and not (self.me.claims or self.cluster_id)


def parse(text: str) -> SavedView:
    """Parses the text of nodes.conf. Raises CorruptNodesConf."""
    return _Parser(text).parse()


class _Parser:
    def __init__(self, text: str) -> None:
        self._lines = text.split("\n")
        self._number = 0
        self._me: Peer | None = None
        self._peers: dict[str, Peer] = {}
        self._moves: list[tuple[int, str, str]] = []
        self._claimed = 0
        self._view = SavedView()

    def _fail(self, reason: str) -> CorruptNodesConf:
        return CorruptNodesConf(f"line {self._number}: {reason}")

    def parse(self) -> SavedView:
        variables = None
        for line in self._lines:
            self._number += 1
            fields = line.split()
            if fields and fields[0] == "vars":
                variables = self._vars(fields)
                if self._number == len(self._lines):
                    self._check_unterminated(fields, variables)
            elif fields:
                self._node(fields)
        if variables is None:
            raise self._fail("the vars line is missing, so the file is truncated")
        if self._me is None:
            raise self._fail("no line has the myself flag")
        return self._saved_view(self._me, variables)

    def _check_unterminated(self, fields: list[str], variables: dict[str, int]) -> None:
        """Handles a vars line that ends the file without a newline."""
        if "format" in fields and "end" not in fields:
            raise self._fail("the file ends in the middle of a line")
        if fields[-2] == "lastVoteEpoch":
            # In a file from Redis, the number may have lost digits. Never risk voting twice in an epoch.
            variables["lastVoteEpoch"] = max(variables["lastVoteEpoch"], variables["currentEpoch"])

    def _saved_view(self, me: Peer, variables: dict[str, int]) -> SavedView:
        if me.is_replica and me.primary_id is None:
            raise self._fail("this node is a replica without a primary")
        for peer in self._peers.values():
            if peer.primary_id is not None and peer.primary_id not in self._peers:
                raise self._fail(f"unknown primary {peer.primary_id}")
        moves = {mark: {slot: to for slot, kind, to in self._moves if kind == mark} for mark in "><"}
        for node_id in (*moves[">"].values(), *moves["<"].values()):
            if node_id not in self._peers:
                raise self._fail(f"a slot moves to or from an unknown node {node_id}")
        view = self._view
        view.me, view.peers = me, list(self._peers.values())
        view.migrating, view.importing = moves[">"], moves["<"]
        view.current_epoch = max(variables["currentEpoch"], *(peer.config_epoch for peer in view.peers))
        view.last_vote_epoch = variables["lastVoteEpoch"]
        view.incarnation = variables.get("incarnation", 0)
        view.promise_ms = variables.get("promiseMs", 0)
        return view

    def _number_in(self, text: str, maximum: int) -> int:
        if not (text.isascii() and text.isdigit()) or len(text) > 20 or int(text) > maximum:
            raise self._fail(f"bad number {text[:40]!r}")
        return int(text)

    def _id(self, text: str) -> str:
        if not migration_records.is_id(text):
            raise self._fail(f"bad node id {text[:60]!r}")
        return text

    def _voting_vars(self, pairs: dict[str, str]) -> None:
        view = self._view
        try:
            view.sync_records = records_text.from_text(pairs.get("inSync", ""), pairs.get("inSyncShards", ""))
            reelecting = records_text.ids_from_text(pairs.get("reelecting", ""))
            votes = records_text.votes_from_text(pairs.get("openVotes", ""))
            for primary_id, record in view.sync_records.items():
                view.granted_votes.inherit(record, votes, is_against=primary_id not in reelecting)
            view.voters = records_text.voters_from_text(pairs["voters"]) if "voters" in pairs else None
            view.last_in_sync = records_text.ids_from_text(pairs.get("inSyncKept", ""))
        except ValueError as error:
            raise self._fail(f"bad inSync: {error}") from error
        try:
            if "voterList" in pairs:
                view.voter_list = records_text.voter_list_from_text(pairs["voterList"])
        except ValueError as error:
            raise self._fail(f"bad voterList: {error}") from error

    def _vars(self, fields: list[str]) -> dict[str, int]:
        if len(fields) % 2 == 0:
            raise self._fail("a variable has no value")
        view = self._view
        pairs = dict(zip(fields[1::2], fields[2::2], strict=True))
        self._voting_vars(pairs)
        try:
            view.migrations = migration_records.from_text(pairs.get("migrations", ""))
            view.departed = migration_records.parse_slots(pairs["departed"]) if "departed" in pairs else 0
        except ValueError as error:
            raise self._fail(f"bad migrations: {error}") from error
        try:
            view.bus_keys = keys_from_text(pairs["busKeys"]) if "busKeys" in pairs else None
        except ValueError as error:
            raise self._fail(f"bad busKeys: {error}") from error
        try:
            view.tombstones = tombstones_from_text(pairs.get("forgotten", ""))
        except ValueError as error:
            raise self._fail(f"bad forgotten: {error}") from error
        view.cluster_id = self._id(pairs["clusterId"]) if "clusterId" in pairs else ""
        view.served_id = self._id(pairs["servedId"]) if "servedId" in pairs else ""
        view.has_hand_over_epoch = "handOverEpoch" in pairs
        view.uses_join_keys = "joinKeys" in pairs
        view.allows_databases = "databases" in pairs
        view.archiving = self._number_in(pairs.get("archiving", "0"), VERSION_MAX - 1)
        view.data = saved_data.from_text(pairs.get("savedData", ""))
        view.retired_id = self._id(pairs["setAside"]) if "setAside" in pairs else ""
        if "founding" in pairs:
            if not view.cluster_id:
                raise self._fail("founding needs a clusterId")
            view.founding_seeds = tuple(map(self._id, pairs["founding"].split(",")))
            view.is_committed = "committed" in pairs
        try:
            view.autopilot = saved_autopilot.from_text(pairs.get("autopilot", ""))
        except ValueError as error:
            raise self._fail(f"bad autopilot: {error}") from error
        try:
            view.spread = parse_dated_spread(pairs.get("spread", "0:0:none" if view.voters else "0:0:all"))
        except ValueError as error:
            raise self._fail(f"bad spread: {error}") from error
        if "incarnation" in pairs:
            pairs["incarnation"] = pairs["incarnation"].removeprefix(_UNSHARDED)
        known = ("currentEpoch", "lastVoteEpoch", "incarnation", "promiseMs")
        variables = {
            name: self._number_in(value, VERSION_MAX - 1) for name, value in pairs.items() if name in known
        }
        for name in known[:2]:
            if name not in variables:
                raise self._fail(f"no {name}")
        return variables

    def _node(self, fields: list[str]) -> None:
        if len(fields) < 8:
            raise self._fail("a node line needs at least eight fields")
        peer = self._address(self._id(fields[0]), fields[1])
        if peer.node_id in self._peers:
            raise self._fail("the node is listed twice")
        flags = fields[2].split(",")
        if not _FLAGS.issuperset(flags):
            raise self._fail(f"unknown flags {fields[2][:60]!r}")
        primary_id, is_replica = None if fields[3] == "-" else self._id(fields[3]), "slave" in flags
        if primary_id is not None and not is_replica:
            raise self._fail("only a replica can have a primary")
        for text in fields[4:6]:
            self._number_in(text, VERSION_MAX - 1)
        config_epoch = self._number_in(fields[6], VERSION_MAX - 1)
        claims = self._slots(fields[8:], is_me="myself" in flags)
        peer = self._peers[peer.node_id] = replace(
            peer,
            primary_id=primary_id,
            is_replica=is_replica,
            shard_id="" if is_replica or peer.shard_id == peer.node_id else peer.shard_id,
            config_epoch=config_epoch,
            # redis-server accepts ADDSLOTS on a replica and saves the slots, but no other node learns of
            # them.
            claims=0 if is_replica else claims,
            failed="fail" in flags,
            suspected="fail?" in flags,
            no_failover="nofailover" in flags,
            no_address="noaddr" in flags,
        )
        if "myself" in flags:
            if self._me is not None:
                raise self._fail("a second line has the myself flag")
            self._me = peer

    def _address(self, node_id: str, text: str) -> Peer:
        address, _, hostname = text.partition(",")
        hostname, *others = hostname.split(",")
        fields = dict(other.split("=", 1) for other in others if "=" in other)
        shard_id = self._id(fields["shard-id"]) if "shard-id" in fields else ""
        host_port, at, bus_port = address.partition("@")
        host, colon, port = host_port.rpartition(":")
        if not (at and colon):
            raise self._fail(f"bad address {text[:80]!r}")
        ports = self._number_in(port, 65535), self._number_in(bus_port, 65535)
        tls_port = self._number_in(fields.get("tls-port", "0"), 65535)
        client_ips = [fields.get(name, "") for name in _CLIENT_FIELDS[:2]]
        client_ports = [self._number_in(fields.get(name, "0"), 65535) for name in _CLIENT_FIELDS[2:]]
        endpoint = ClientEndpoint(client_ips[0], client_ips[1], *client_ports)
        return Peer(node_id, host, *ports, hostname, tls_port, shard_id=shard_id, client_endpoint=endpoint)

    def _slots(self, fields: list[str], *, is_me: bool) -> int:
        before = self._claimed
        for text in fields:
            if text.startswith("["):
                self._move(text, is_me)
                continue
            first_text, dash, last_text = text.partition("-")
            first = self._number_in(first_text, slotset.SLOTS - 1)
            last = self._number_in(last_text, slotset.SLOTS - 1) if dash else first
            if last < first:
                raise self._fail(f"bad range of slots {text[:40]!r}")
            claimed = slotset.from_ranges([(first, last)])
            if claimed & self._claimed:
                raise self._fail(f"slots {text[:40]} are listed twice")
            self._claimed |= claimed
        return self._claimed ^ before

    def _move(self, text: str, is_me: bool) -> None:
        slot, dash, rest = text[1:-1].partition("-")
        if text[-1] != "]" or not dash or rest[:2] not in (">-", "<-") or not is_me:
            raise self._fail(f"bad slot {text[:60]!r}")
        self._moves.append((self._number_in(slot, slotset.SLOTS - 1), rest[0], self._id(rest[2:])))

"""Encodes cluster bus messages as frames and decodes them.

A frame has this layout, with big-endian numbers:

    offset  bytes
    0       2      magic, "SG"
    2       1      version of this layout
    3       1      message kind (its number in _LAYOUTS)
    4       2      flags, none so far
    6       16     a CRC-32 of the rest of the frame (seeded with the three fields above), then zeros
    22      4      length of the body in bytes
    26      20     the sender's node id
    46      8      the sender's currentEpoch
    54             the body: the fields listed in _LAYOUTS for this kind

Every later version keeps this header. A frame with a later version, a flag or an unknown kind decodes as
UnknownMessage, and bytes after the last known field are ignored. Read the compatibility rules in
docs/internals/gossip.md before changing a layout.

envelope.py describes how frames are transported, and encrypted when the cluster has a secret.
"""

from __future__ import annotations

import struct
import zlib
from typing import Final

from starling.protocol.gossip import discovery
from starling.protocol.gossip.autopilot_messages import AUTOPILOT_LAYOUTS
from starling.protocol.gossip.autopilot_state import DATED_SPREAD, NO_STAMP, RECORD, SPREAD, STAMP
from starling.protocol.gossip.fields import (
    BITMAP,
    BYTES,
    FLAG,
    HOST,
    NODE_ID,
    OPTIONAL_ID,
    PORT,
    SLOTS,
    U8,
    U32,
    U64,
    VERSION,
    Layout,
    MalformedFrame,
    enumeration,
    facts,
    many,
    optional,
    record,
)
from starling.protocol.gossip.identity import Finding, IdCheck, IdInUse, IdStatus
from starling.protocol.gossip.messages import (
    FACT_KINDS,
    TOMBSTONES_MAX,
    VERSION_MAX,
    Ack,
    AddressHint,
    ClaimFact,
    CrashCheck,
    CrashConfirmed,
    DiskChecked,
    DiskCheckRequest,
    ElectionEnded,
    EpochGrant,
    EpochRequest,
    Fact,
    FailFact,
    FailureReport,
    FailureReportGroup,
    FailureReports,
    IndirectAck,
    InSync,
    InSyncAck,
    JoinKey,
    LastWrite,
    Meet,
    MemberFact,
    Message,
    MigrationStatus,
    OpenVote,
    OwnerCheck,
    OwnerConfirmed,
    PausedOffset,
    PauseRequest,
    Probe,
    ProbeRequest,
    Publication,
    PublishAck,
    Published,
    PublishLoss,
    PublishLossAck,
    RestartedWithoutData,
    RestartedWithoutDataAck,
    Rumor,
    RumorAck,
    RumorAcks,
    Rumors,
    ShardBatch,
    SlotsHandedOver,
    StillMigrating,
    SuspectFact,
    SyncRecord,
    TakeOverRequest,
    Tombstone,
    UnknownMessage,
    Update,
    View,
    ViewRequest,
    Vote,
    VoteRefused,
    VoteRequest,
    VoterList,
    VoterListAck,
    VoterListUpdate,
    Welcome,
)
from starling.protocol.gossip.shared_messages import SHARED_LAYOUTS
from starling.protocol.gossip.voter_messages import Lease, VoterPromise, VoterProposal, VoterState
from starling.protocol.spread import UNDATED

__all__ = [
    "DATAGRAM_BYTES_MAX",
    "FRAME_BYTES_MAX",
    "MalformedFrame",
    "decode",
    "encode",
    "encoded_bytes",
]

MAGIC: Final = b"SG"
LAYOUT_VERSION: Final = 5
_FIRST_COMPATIBLE_VERSION: Final = 5
DATAGRAM_BYTES_MAX: Final = 1400
FRAME_BYTES_MAX: Final = 8 << 20
RUMORS_MAX: Final = 256
"""The maximum number of rumors (gossiped statements about nodes) in one bus message."""

PUBLICATIONS_MAX: Final = 4096
"""The maximum number of Pub/Sub messages that one bus message may carry."""

_HEADER = struct.Struct(">2sBBH16sI20sQ")
_UNCHECKED_HEADER, _CHECKED_HEADER = struct.Struct(">2sBBHI12x"), struct.Struct(">I20sQ")
"""The two parts of the header. The first ends with the checksum of all that follows it."""
_CHECKED_FROM = _UNCHECKED_HEADER.size
_TAG = struct.Struct(">I12x")
assert _HEADER.size == _CHECKED_FROM + _CHECKED_HEADER.size == 54

_ITEMS_MAX = 1 << 16
_PARTS_MAX = 1 << 12

_MEMBER_FIELDS = {
    "node_id": NODE_ID,
    "incarnation": VERSION,
    "host": HOST,
    "port": PORT,
    "bus_port": PORT,
    "hostname": HOST,
    "no_failover": FLAG,
    "tls_port": PORT,
}
_CLAIM_FIELDS = {
    "node_id": NODE_ID,
    "version": VERSION,
    "config_epoch": VERSION,
    "primary_id": OPTIONAL_ID,
    "slots": SLOTS,
    "shard_id": OPTIONAL_ID,
}
_FAIL_FIELDS = {
    "node_id": NODE_ID,
    "incarnation": VERSION,
    "primary_count": U32,
    "member_list_hash": U64,
    "voters": BITMAP,
}
_FACT_LAYOUTS = (
    Layout(MemberFact, _MEMBER_FIELDS),
    Layout(ClaimFact, _CLAIM_FIELDS),
    Layout(FailFact, _FAIL_FIELDS),
    Layout(SuspectFact, {"node_id": NODE_ID, "incarnation": VERSION}),
)
_FACT = facts({FACT_KINDS[each.kind]: each for each in _FACT_LAYOUTS}, short_kinds=frozenset((1, 2, 4, 5)))

# Records have no length prefix, so they cannot gain fields. Add the field to the enclosing message instead.
_MEMBER = record(MemberFact, _MEMBER_FIELDS)
_CLAIM = record(ClaimFact, _CLAIM_FIELDS)
_RUMOR = record(Rumor, {"fact": _FACT, "member_list_hash": U32, "notified": U64, "until": OPTIONAL_ID})
_RUMOR_ACK = record(RumorAck, {"has_fact": FLAG, "notified": U64})
_PUBLICATION = record(Publication, {"channel": BYTES, "message": BYTES})
_BATCH = {
    "origin": NODE_ID,
    "life": VERSION,
    "first": U64,
    "publications": many(_PUBLICATION, PUBLICATIONS_MAX),
    "number": U64,
    "until": NODE_ID,
}
_BATCH_ADDED = {"floor": U64, "part": U32, "parts": U32, "replication_id": OPTIONAL_ID, "offset": U64}
_FAILURE_REPORT = record(
    FailureReport, {"node_id": NODE_ID, "incarnation": VERSION, "round": U32, "age_ms": U32}
)
_FAILURE_REPORT_GROUP = record(
    FailureReportGroup, {"voters": BITMAP, "reports": many(_FAILURE_REPORT, _ITEMS_MAX)}
)
_OPEN_VOTE = record(OpenVote, {"primary_id": NODE_ID, "candidate_id": NODE_ID, "epoch": VERSION})
_SYNC_FIELDS = {
    "primary_id": NODE_ID,
    "config_epoch": VERSION,
    "version": VERSION,
    "vote_fence": VERSION,
    "members": many(NODE_ID, _ITEMS_MAX),
}
_SYNC_RECORD = record(SyncRecord, _SYNC_FIELDS)
_SHARD_RECORD = record(SyncRecord, {**_SYNC_FIELDS, "shard_id": OPTIONAL_ID})
_NODE_IDS = many(NODE_ID, _ITEMS_MAX)
_VOTER_LIST = record(VoterList, {"ballot": VERSION, "version": VERSION, "ids": _NODE_IDS})
_TOMBSTONE = record(Tombstone, {"node_id": NODE_ID, "generation": VERSION, "serial": VERSION})
_TOMBSTONES = {"tombstones": many(_TOMBSTONE, TOMBSTONES_MAX)}
_BY_VOTER = {"voters_version": VERSION}
_LEASE = record(Lease, {"primary_id": OPTIONAL_ID, "remaining_ms": VERSION})
_PROBE = {"number": U32, "view": U64, "offset": U64, "accused": VERSION}
_SAVED = {"saved_id": OPTIONAL_ID, "saved_offset": U64}
_HEALTH = {"health": U8, "priority": U32, "link_down": FLAG, **_SAVED, "indexes": U8}

# The wire number of each message kind. Append only: a number keeps its meaning while LAYOUT_VERSION is
# unchanged. The numbers 1, 2, 16, 17, 75 and 76 belonged to retired messages and must not be reused.
_LAYOUTS: dict[int, Layout] = {
    **discovery.LAYOUTS,
    29: Layout(
        Meet,
        {"member": _MEMBER, "claim": _CLAIM, "target_host": HOST, "handshake": NODE_ID},
        added={
            "cluster_id": OPTIONAL_ID,
            "is_joining": FLAG,
            "is_unsharded": FLAG,
            "spread": optional(SPREAD),
        },
    ),
    30: Layout(
        Welcome,
        {"member": _MEMBER, "claim": _CLAIM, "seen_host": HOST, "handshake": NODE_ID},
        added={"cluster_id": OPTIONAL_ID, "is_unsharded": FLAG, "spread": optional(SPREAD)},
    ),
    31: Layout(AddressHint, {"target_id": NODE_ID, "host": HOST}),
    120: Layout(IdCheck, {"run": U64, "host": HOST, "bus_port": PORT}),
    121: Layout(
        IdStatus,
        {
            "run": U64,
            "node_id": NODE_ID,
            "finding": enumeration(Finding),
            "member": optional(_MEMBER),
            "claim": optional(_CLAIM),
            "record": optional(_SYNC_RECORD),
            "voters": optional(_VOTER_LIST),
            **_SAVED,
        },
    ),
    122: Layout(IdInUse, {"run": U64}),
    3: Layout(Probe, _PROBE, added={**_HEALTH, "archiving": VERSION}),
    4: Layout(
        Ack,
        {**_PROBE, "stale": FLAG, "voted_out": _NODE_IDS},
        added={"promise_ms": U64, **_BY_VOTER, **_HEALTH},
    ),
    5: Layout(ProbeRequest, {"target_id": NODE_ID}),
    6: Layout(IndirectAck, {"target_id": NODE_ID}),
    7: Layout(Rumors, {"number": U32, "rumors": many(_RUMOR, RUMORS_MAX)}),
    8: Layout(
        RumorAcks,
        {"number": U32, "member_list_hash": U32, "acks": many(_RUMOR_ACK, RUMORS_MAX)},
        added={
            "capabilities": U64,
            "valid_until": VERSION,
            "client_ipv4": HOST,
            "client_ipv6": HOST,
            "client_port": PORT,
            "client_tls_port": PORT,
            "standalone_port": PORT,
            "standalone_tls_port": PORT,
            "relay_key": BYTES,
            "sentinel_port": PORT,
            "sentinel_tls_port": PORT,
            "replica_port": PORT,
            "replica_tls_port": PORT,
            "join_keys": many(record(JoinKey, {"password_hash": BYTES, "key": BYTES}), _ITEMS_MAX),
        },
    ),
    9: Layout(
        VoteRequest,
        {"election_epoch": VERSION, "config_epoch": VERSION, "slots": SLOTS, "force": FLAG},
        added={"voters": optional(_VOTER_LIST)},
    ),
    10: Layout(
        Vote,
        {"election_epoch": VERSION, "records": many(_SYNC_RECORD, _ITEMS_MAX), "voted_out": _NODE_IDS},
        added={
            "coordinator_term": VERSION,
            "coordinator_record": optional(RECORD),
            "open_votes": many(_OPEN_VOTE, _ITEMS_MAX),
            **_BY_VOTER,
            "shard_record": optional(_SYNC_RECORD),
            "missed_ms": U64,
            "coordinator_record.shared": STAMP,
            "coordinator_record.spread": DATED_SPREAD,
        },
        nested_defaults={"coordinator_record.shared": NO_STAMP, "coordinator_record.spread": UNDATED},
    ),
    11: Layout(Update, {"claim": _CLAIM}),
    14: Layout(PauseRequest, {}),
    15: Layout(PausedOffset, {"offset": U64}),
    110: Layout(DiskCheckRequest, {"number": U64}),
    111: Layout(DiskChecked, {"number": U64}),
    32: Layout(TakeOverRequest, {}),
    33: Layout(SlotsHandedOver, {"slots": SLOTS}),
    40: Layout(StillMigrating, {"slots": SLOTS}),
    41: Layout(EpochRequest, {"config_epoch": VERSION, "claim": _CLAIM}),
    42: Layout(EpochGrant, {"config_epoch": VERSION, "voted_out": _NODE_IDS}, added=_BY_VOTER),
    46: Layout(
        MigrationStatus,
        {"migration_id": NODE_ID, "slots": SLOTS, "report": U8, "epoch_floor": VERSION, "claim": _CLAIM},
    ),
    47: Layout(OwnerCheck, {"migration_id": NODE_ID, "slots": SLOTS, "claim": _CLAIM}),
    48: Layout(
        OwnerConfirmed,
        {"migration_id": NODE_ID, "claim_version": VERSION, "voted_out": _NODE_IDS},
        added=_BY_VOTER,
    ),
    23: Layout(VoteRefused, {"election_epoch": VERSION}, added={"rival_id": OPTIONAL_ID}),
    80: Layout(CrashCheck, {"primary_id": NODE_ID}),
    81: Layout(CrashConfirmed, {"primary_id": NODE_ID}),
    101: Layout(LastWrite, {"offset": U64}),
    82: Layout(VoterListUpdate, {"voters": _VOTER_LIST}),
    83: Layout(VoterListAck, {"voters": _VOTER_LIST, "is_fenced": FLAG}),
    84: Layout(
        VoterProposal,
        {"version": VERSION, "ballot": VERSION, "proposed": optional(_VOTER_LIST)},
        added={"old_list": optional(_VOTER_LIST)},
    ),
    85: Layout(
        VoterPromise,
        {"version": VERSION, "ballot": VERSION, "is_granted": FLAG, "accepted": optional(_VOTER_LIST)},
    ),
    86: Layout(
        VoterState,
        {
            "voters": _VOTER_LIST,
            "accepted_ballot": VERSION,
            "last_vote_epoch": VERSION,
            "members": many(_MEMBER, _ITEMS_MAX),
            "claims": many(_CLAIM, _ITEMS_MAX),
            "leases": many(_LEASE, _ITEMS_MAX),
            "records": many(_SHARD_RECORD, _ITEMS_MAX),
            "voted_out": _NODE_IDS,
            "open_votes": many(_OPEN_VOTE, _ITEMS_MAX),
            "coordinator_term": VERSION,
            "coordinator_record": optional(RECORD),
        },
        added={"coordinator_record.shared": STAMP, "coordinator_record.spread": DATED_SPREAD},
        nested_defaults={"coordinator_record.shared": NO_STAMP, "coordinator_record.spread": UNDATED},
    ),
    43: Layout(ElectionEnded, {"primary_id": NODE_ID, "election_epoch": VERSION}),
    18: Layout(
        FailureReports,
        {"member_list_hash": U64, "sender_index": U32, "groups": many(_FAILURE_REPORT_GROUP, _ITEMS_MAX)},
    ),
    24: Layout(InSync, {"record": _SYNC_RECORD}, added={"is_sole_primary": FLAG, "old_leases_ended": FLAG}),
    25: Layout(
        InSyncAck,
        {
            "config_epoch": VERSION,
            "version": VERSION,
            "stored": FLAG,
            "vote_fence": VERSION,
            "voted_out": _NODE_IDS,
        },
        added=_BY_VOTER,
    ),
    26: Layout(RestartedWithoutData, {}),
    27: Layout(RestartedWithoutDataAck, {"has_data": FLAG}),
    19: Layout(Published, _BATCH, added=_BATCH_ADDED),
    45: Layout(ShardBatch, _BATCH, added=_BATCH_ADDED),
    20: Layout(PublishAck, {"first": U64, "last": U64}),
    123: Layout(PublishLoss, {"node_id": NODE_ID, "number": U64, "age_ms": U64}),
    124: Layout(PublishLossAck, {"node_id": NODE_ID, "number": U64}),
    21: Layout(ViewRequest, {"hashes": many(U64, _PARTS_MAX), "spread": FLAG}, added=_TOMBSTONES),
    22: Layout(
        View,
        {
            "facts": many(_FACT, 4 * _ITEMS_MAX),
            "count": U32,
            "parts": many(U32, _PARTS_MAX),
            "more": FLAG,
            "spread": FLAG,
        },
        added=_TOMBSTONES,
    ),
    **AUTOPILOT_LAYOUTS,
    **SHARED_LAYOUTS,
}
_NUMBERS = {layout.kind: number for number, layout in _LAYOUTS.items()}


def encode(message: Message) -> bytes:
    """Returns the wire bytes (the frame) of a cluster bus message: its header, with a checksum, and its
    body.
    """
    if isinstance(message, UnknownMessage):
        return message.frame
    number = _NUMBERS[type(message)]
    body = bytearray()
    _LAYOUTS[number].write(body, message)
    checked = _CHECKED_HEADER.pack(len(body), bytes.fromhex(message.sender), message.epoch) + body
    checksum = _checksum(checked, LAYOUT_VERSION, number, 0)
    return _UNCHECKED_HEADER.pack(MAGIC, LAYOUT_VERSION, number, 0, checksum) + checked


def _checksum(checked: bytes | memoryview, version: int, number: int, flags: int) -> int:
    seed = flags << 16 | (version - _FIRST_COMPATIBLE_VERSION) << 8 | number
    return zlib.crc32(checked, seed)


def encoded_bytes(message: Message) -> int:
    """Returns len(encode(message)) without encoding the message."""
    if isinstance(message, UnknownMessage):
        return len(message.frame)
    return _HEADER.size + _LAYOUTS[_NUMBERS[type(message)]].size_of(message)


def decode(data: bytes) -> Message:
    """Returns the bus message that `data` encodes. Raises MalformedFrame unless it is exactly one valid
    message.
    """
    if len(data) < _HEADER.size:
        raise MalformedFrame("shorter than a header")
    if len(data) > FRAME_BYTES_MAX:
        raise MalformedFrame("frame too large")
    magic, version, number, flags, tag, length, sender, epoch = _HEADER.unpack_from(data)
    if magic != MAGIC:
        raise MalformedFrame("wrong magic")
    if version < _FIRST_COMPATIBLE_VERSION:
        raise MalformedFrame(f"bus version {version} is too old for a mixed cluster (see docs/upgrading.md)")
    if length != len(data) - _HEADER.size or epoch >= VERSION_MAX:
        raise MalformedFrame("wrong length or epoch")
    if tag != _TAG.pack(_checksum(memoryview(data)[_CHECKED_FROM:], version, number, flags)):
        raise MalformedFrame("wrong checksum")
    layout = _LAYOUTS.get(number)
    if layout is None or version > LAYOUT_VERSION or flags:
        return UnknownMessage(sender.hex(), epoch, data)
    message: Message = layout.kind(sender=sender.hex(), epoch=epoch, **layout.read(data[_HEADER.size :]))
    return message


def fact_bytes(fact: Fact) -> int:
    """Returns the bytes that a fact (a gossiped statement about a node) occupies in a bus message."""
    return _FACT.size_of(fact)


def rumor_bytes(rumor: Rumor) -> int:
    """Returns the bytes that a rumor (a statement about a node, plus whom to forward it to) adds to a
    message.
    """
    return _RUMOR.size_of(rumor)


RUMORS_BYTES: Final = _HEADER.size + 8
"""The encoded size of an empty Rumors message (a batch of gossip), including its header."""

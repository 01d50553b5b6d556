"""Hypothesis strategies that generate every kind of bus message."""

from __future__ import annotations

from hypothesis import strategies as st

from starling.protocol.gossip import autopilot_messages as autopilot
from starling.protocol.gossip import autopilot_state, identity, slotset, voter_messages
from starling.protocol.gossip import messages as bus
from starling.protocol.gossip import shared_messages as shared
from starling.protocol.gossip.usage import Metric, Move, Usage

ids = st.integers(0, (1 << 160) - 1).map(lambda number: f"{number:040x}")
versions = st.integers(0, bus.VERSION_MAX - 1)
hosts = st.text("abcdef0123456789.:-", max_size=60)
ports = st.integers(0, 65535)
u32 = st.integers(0, (1 << 32) - 1)
u64 = st.integers(0, (1 << 64) - 1)
# Large slot sets are generated from a step size, because Hypothesis prints the values that it samples from
# and Python refuses to print such large integers.
slots = st.sets(st.integers(0, slotset.SLOTS - 1), max_size=20).map(slotset.from_slots) | st.sampled_from(
    [1, 2, slotset.SLOTS]
).map(lambda step: slotset.from_slots(range(0, slotset.SLOTS, step)))

members = st.builds(bus.MemberFact, ids, versions, hosts, ports, ports, hosts, st.booleans())
claims = st.builds(bus.ClaimFact, ids, versions, versions, st.just("") | ids, slots)
bitmaps = st.integers(0, 1 << 300)
suspects = st.builds(bus.SuspectFact, ids, versions)
fails = st.builds(bus.FailFact, ids, versions, u32, u64, bitmaps)
facts = members | claims | suspects | fails
failure_reports = st.builds(bus.FailureReport, ids, versions, u32, u32)
report_groups = st.builds(bus.FailureReportGroup, bitmaps, st.lists(failure_reports, max_size=4).map(tuple))
rumors = st.builds(bus.Rumor, facts, u32, u64, st.just("") | ids)
tombstones = st.lists(st.builds(bus.Tombstone, ids, versions, versions), max_size=3).map(tuple)
many_ids = st.lists(ids, max_size=4).map(tuple)
sync_records = st.builds(bus.SyncRecord, ids, versions, versions, versions, many_ids)
rumor_acks = st.builds(bus.RumorAck, st.booleans(), u64)

publications = st.lists(
    st.builds(bus.Publication, st.binary(max_size=40), st.binary(max_size=2000)), max_size=4
).map(tuple)

flags = st.booleans()
texts = st.text("abc 012:-", max_size=30)
shapes = st.builds(autopilot_state.Shape, u32, u32, u32)
configs = st.builds(
    autopilot_state.ClusterConfig, versions, ids, shapes, st.tuples(shapes), flags, many_ids, many_ids
)
moves = st.builds(Move, st.sampled_from(Metric), u64)
steps = st.builds(
    autopilot_state.Step, st.sampled_from(autopilot_state.StepKind), ids, ids, texts, moves, versions
)
stamps = st.just(autopilot_state.NO_STAMP) | st.builds(autopilot_state.Stamp, versions, versions, u64)
records = st.builds(
    autopilot_state.Record, versions, versions, configs, st.none() | steps, flags, shared=stamps
)
progress = st.builds(
    autopilot_state.Progress,
    versions,
    st.sampled_from(autopilot_state.Activity),
    steps,
    texts,
    st.tuples(texts),
)
witnesses = st.builds(autopilot.Witness, u64, many_ids)
results = st.builds(autopilot.StepResult, versions, st.sampled_from(autopilot.Outcome), texts)
conditions = st.builds(
    autopilot.Condition,
    *[versions] * 4,
    shapes,
    texts,
    texts,
    u32,
    texts,
    versions,
    many_ids,
    flags,
    results,
    st.builds(autopilot.SharedStatus, stamps, stamps, flags, texts),
)
changes = st.builds(autopilot_state.Change, st.sampled_from(autopilot_state.ChangeKind), shapes, ids)
header = (ids, versions, versions)
autopilot_messages = st.one_of(
    st.builds(autopilot.TermRequest, *header),
    st.builds(autopilot.TermReply, *header, st.none() | records, witnesses),
    st.builds(
        autopilot.Poll, *header, u64, versions, progress, st.none() | records, st.none() | configs, stamps
    ),
    st.builds(shared.StampRequest, *header, u64),
    st.builds(shared.StampReply, *header, u64, witnesses, u32, stamps, versions, versions, stamps),
    st.builds(shared.ChunkRequest, *header, stamps, versions, u32, st.binary(max_size=32)),
    st.builds(shared.Chunk, *header, stamps, versions, u32, st.binary(max_size=80)),
    st.builds(shared.UnstoredSettings, *header, st.binary(max_size=80), st.booleans(), st.booleans()),
    st.builds(shared.EditRequest, *header, u64, st.binary(max_size=80)),
    st.builds(shared.EditReply, *header, u64, st.sampled_from(shared.EditOutcome), stamps, texts),
    st.builds(
        autopilot.Report, *header, u64, versions, u64, witnesses, conditions, st.builds(Usage, u64, u64)
    ),
    st.builds(autopilot.StepCommand, *header, steps, st.sampled_from(autopilot.Request), u64),
    st.builds(autopilot.ChangeRequest, *header, u64, versions, changes),
    st.builds(autopilot.ChangeReply, *header, u64, versions, texts),
    st.builds(bus.Vote, ids, versions, versions, st.just(()), many_ids, versions, records),
)

voter_lists = st.builds(bus.VoterList, versions, versions, many_ids)

messages: st.SearchStrategy[bus.Message] = st.one_of(
    autopilot_messages,
    st.builds(bus.Meet, ids, versions, members, claims, hosts, ids),
    st.builds(bus.Welcome, ids, versions, members, claims, hosts, ids),
    st.builds(bus.AddressHint, ids, versions, ids, hosts),
    st.builds(bus.Probe, ids, versions, u32, u64, u64, versions),
    st.builds(bus.Ack, ids, versions, u32, u64, u64, versions, st.booleans(), many_ids, u64, versions),
    st.builds(bus.Probe, ids, versions, u32, u64, u64, versions, saved_id=ids, saved_offset=u64),
    st.builds(bus.Probe, ids, versions, u32, u64, u64, versions, indexes=st.integers(0, 255)),
    st.builds(identity.IdCheck, ids, versions, u64, hosts, st.integers(0, 65535)),
    st.builds(identity.IdInUse, ids, versions, u64),
    st.builds(
        identity.IdStatus,
        *(ids, versions, u64, ids, st.sampled_from(identity.Finding)),
        *(st.none() | each for each in (members, claims, sync_records, voter_lists)),
    ),
    st.builds(bus.ProbeRequest, ids, versions, ids),
    st.builds(bus.IndirectAck, ids, versions, ids),
    st.builds(bus.Rumors, ids, versions, u32, st.lists(rumors, max_size=4).map(tuple)),
    st.builds(bus.RumorAcks, ids, versions, u32, u32, st.lists(rumor_acks, max_size=4).map(tuple)),
    st.builds(bus.RumorAcks, ids, versions, u32, u32, st.just(()), u64, versions),
    st.builds(bus.RumorAcks, ids, versions, u32, u32, st.just(()), relay_key=st.binary(max_size=32)),
    st.builds(
        bus.VoteRequest, ids, versions, versions, versions, slots, st.booleans(), st.none() | voter_lists
    ),
    st.builds(bus.VoterListUpdate, ids, versions, voter_lists),
    st.builds(voter_messages.VoterProposal, *header, versions, *[st.none() | voter_lists] * 2),
    st.builds(voter_messages.VoterPromise, *header, versions, flags, st.none() | voter_lists),
    st.builds(
        voter_messages.VoterState,
        ids,
        versions,
        voter_lists,
        versions,
        versions,
        st.tuples(members),
        st.tuples(claims),
        st.tuples(st.builds(voter_messages.Lease, ids, versions)),
        st.tuples(sync_records),
        many_ids,
        st.tuples(st.builds(bus.OpenVote, ids, ids, versions)),
        versions,
        st.none() | records,
    ),
    st.builds(bus.VoterListAck, ids, versions, voter_lists, st.booleans()),
    st.builds(bus.Vote, ids, versions, versions, st.lists(sync_records, max_size=3).map(tuple), many_ids),
    st.builds(
        bus.Vote, ids, versions, versions, open_votes=st.tuples(st.builds(bus.OpenVote, ids, ids, versions))
    ),
    st.builds(bus.InSync, ids, versions, sync_records, st.booleans(), st.booleans()),
    st.builds(bus.InSyncAck, ids, versions, versions, versions, st.booleans(), versions, many_ids),
    st.builds(bus.RestartedWithoutData, ids, versions),
    st.builds(bus.RestartedWithoutDataAck, ids, versions, st.booleans()),
    st.builds(bus.VoteRefused, ids, versions, versions, st.just("") | ids),
    st.builds(bus.CrashCheck, ids, versions, ids),
    st.builds(bus.CrashConfirmed, ids, versions, ids),
    st.builds(bus.LastWrite, ids, versions, versions),
    st.builds(bus.ElectionEnded, ids, versions, ids, versions),
    st.builds(bus.Update, ids, versions, claims),
    st.builds(bus.SlotsHandedOver, ids, versions, slots),
    st.builds(bus.StillMigrating, ids, versions, slots),
    st.builds(bus.EpochRequest, ids, versions, versions, claims),
    st.builds(bus.EpochGrant, ids, versions, versions, st.lists(ids, max_size=3).map(tuple)),
    st.builds(bus.MigrationStatus, ids, versions, ids, slots, st.integers(0, 5), versions, claims),
    st.builds(bus.OwnerCheck, ids, versions, ids, slots, claims),
    st.builds(bus.OwnerConfirmed, ids, versions, ids, versions, many_ids),
    st.builds(
        bus.ViewRequest, ids, versions, st.lists(u64, max_size=5).map(tuple), st.booleans(), tombstones
    ),
    st.builds(
        bus.View,
        ids,
        versions,
        st.lists(facts, max_size=5).map(tuple),
        u32,
        st.lists(u32, max_size=5).map(tuple),
        st.booleans(),
        st.booleans(),
        tombstones,
    ),
    st.builds(bus.TakeOverRequest, ids, versions),
    st.builds(bus.PauseRequest, ids, versions),
    st.builds(bus.FailureReports, ids, versions, u64, u32, st.lists(report_groups, max_size=4).map(tuple)),
    st.builds(bus.DiskCheckRequest, ids, versions, u64),
    st.builds(bus.DiskChecked, ids, versions, u64),
    st.builds(bus.PausedOffset, ids, versions, u64),
    st.builds(bus.Published, ids, versions, ids, versions, u64, publications, u64, ids),
    st.builds(bus.ShardBatch, ids, versions, ids, versions, u64, publications, u64, ids, u64, u32, u32),
    st.builds(bus.PublishLoss, ids, versions, ids, u64, u64),
    st.builds(bus.PublishLossAck, ids, versions, ids, u64),
    st.builds(bus.PublishAck, ids, versions, u64, u64),
)

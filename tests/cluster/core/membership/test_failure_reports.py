from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from starling.cluster.core.membership.failure_reports import ROUND_MAX, ReportTable, bits
from starling.protocol.gossip.messages import FailureReport

A, B = "a" * 40, "b" * 40


def voter(index: int) -> ReportTable:
    table = ReportTable()
    table.own = 1 << index
    return table


def send_reports(source: ReportTable, target: ReportTable, now_ms: int) -> None:
    for group in source.groups(now_ms):
        for report in group.reports:
            target.merge(report.node_id, report, group.voters, now_ms)


@given(st.lists(st.tuples(st.integers(0, 4), st.integers(0, 4)), max_size=60))
def test_merging_in_any_order_converges_on_the_filed_reports(exchanges: list[tuple[int, int]]) -> None:
    voters = [voter(index) for index in range(5)]
    for one in voters[:3]:
        one.add_own(A, 1, 0)
    for sender, receiver in exchanges:
        send_reports(voters[sender], voters[receiver], 1)
    for one in voters:
        assert one.voters(A, 1) & ~0b111 == 0
    for _ in range(2):
        for source in voters:
            for target in voters:
                send_reports(source, target, 2)
    assert all(one.voters(A, 1) == 0b111 for one in voters)


def test_suspects_with_the_same_voters_share_a_bitmap() -> None:
    table = voter(0)
    table.add_own(A, 1, 0)
    table.add_own(B, 4, 0)
    (group,) = table.groups(7)
    assert group.voters == 1
    assert set(group.reports) == {FailureReport(A, 1, 0, 7), FailureReport(B, 4, 0, 7)}
    table.merge(B, FailureReport(B, 4, 0, 0), 0b10, 8)
    assert len(table.groups(8)) == 2


def test_a_report_counts_only_up_to_its_incarnation() -> None:
    table = voter(0)
    table.add_own(A, 1, 0)
    table.merge(A, FailureReport(A, 2, 0, 0), 0b10, 0)
    assert table.voters(A, 2) == 0b10
    table.merge(A, FailureReport(A, 1, 9, 0), 0b100, 0)
    assert table.voters(A, 1) == 0b10
    table.add_own(A, 2, 0)
    assert table.voters(A, 2) == 0b11
    assert table.voters(A, 3) == 0


def test_received_reports_cannot_set_this_nodes_bit() -> None:
    table = voter(0)
    table.merge(A, FailureReport(A, 1, 0, 0), 0b11, 0)
    assert table.voters(A, 1) == 0b10
    table.add_own(A, 1, 0)
    table.withdraw(A)
    assert table.voters(A, 1) == 0b10


def test_a_standing_report_starts_the_next_round() -> None:
    table, other = voter(0), voter(1)
    table.add_own(A, 1, 100)
    table.merge(A, FailureReport(A, 1, 0, 40), 0b10, 110)
    table.merge(B, FailureReport(B, 1, 0, 0), 0b10, 60)
    send_reports(table, other, 110)
    assert not table.expire(60, 200)
    assert table.expire(71, 200)
    assert table.voters(A, 1) == 0b01
    assert table.voters(B, 1) == 0
    send_reports(table, other, 200)
    assert other.voters(A, 1) == 0b01
    assert not other.merge(A, FailureReport(A, 1, 0, 0), 0b100, 200)


def test_closing_drops_all_reports_against_a_suspect() -> None:
    table = voter(0)
    table.add_own(A, 1, 0)
    table.close(A)
    assert not table
    table.merge(A, FailureReport(A, 2, 0, 0), 0b10, 0)
    assert table.voters(A, 2) == 0b10
    table.close(A)
    assert not table


def test_bits_are_renumbered_when_the_member_list_changes() -> None:
    table = voter(1)
    table.add_own(A, 1, 0)
    table.merge(A, FailureReport(A, 1, 0, 0), 0b101, 0)
    table.renumber(("1", "2", "3"), ("0", "2", "3"), 0b10)
    assert table.voters(A, 1) == 0b110
    assert table.own == 0b10


@given(st.sets(st.integers(0, 300)))
def test_bits_yields_the_indexes_of_set_bits(indexes: set[int]) -> None:
    assert list(bits(sum(1 << index for index in indexes))) == sorted(indexes)


def test_a_withdrawn_report_is_not_renewed() -> None:
    table = voter(0)
    table.add_own(A, 1, 0)
    table.merge(A, FailureReport(A, 1, 0, 0), 0b10, 0)
    table.withdraw(A)
    assert table.merge(A, FailureReport(A, 1, 1, 0), 0b10, 0)
    assert table.voters(A, 1) == 0b10
    table.add_own(A, 1, 0)
    table.close(A)
    assert table.merge(A, FailureReport(A, 1, 0, 0), 0b10, 0)
    assert table.voters(A, 1) == 0b10


def test_the_round_number_wraps_around() -> None:
    table = voter(0)
    table.add_own(A, 1, 100)
    table.merge(A, FailureReport(A, 1, ROUND_MAX, 0), 0b10, 110)
    assert table.voters(A, 1) == 0b11
    table.expire(200, 300)
    ((report,),) = [group.reports for group in table.groups(300)]
    assert (report.round, table.voters(A, 1)) == (0, 0b01)

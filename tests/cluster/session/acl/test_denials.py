from __future__ import annotations

from starling.cluster.session.acl.denials import AclLog, AclLogEntry


def entry(name: bytes, at_ms: int) -> AclLogEntry:
    return AclLogEntry("key", "toplevel", name, b"ann", b"id=1", at_ms, at_ms)


def test_a_repeat_within_a_minute_increments_the_entry() -> None:
    denials = AclLog()
    for name, at_ms in ((b"a", 0), (b"b", 1), (b"a", 60_000), (b"b", 60_002)):
        denials.add(entry(name, at_ms), 100)
    assert [(each.name, each.count, each.at_ms) for each in denials.entries] == [
        (b"b", 1, 60_002),
        (b"a", 2, 60_000),
        (b"b", 1, 1),
    ]


def test_the_log_is_limited_to_its_maximum_length() -> None:
    denials = AclLog()
    for number in range(9):
        denials.add(entry(b"%d" % number, 0), 3)
    assert [each.name for each in denials.entries] == [b"8", b"7", b"6"]
    denials.add(entry(b"x", 0), 0)
    assert denials.entries == []

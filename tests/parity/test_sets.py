"""Sets, compared with a real redis-server."""

from __future__ import annotations

import pytest

from tests.parity.compare import Command, play
from tests.parity.drive import Drive
from tests.parity.families.sets import FAMILY
from tests.support.frames import Frame
from tests.support.oracle import Oracle

pytestmark = pytest.mark.parity


def test_sets(drive: Drive) -> None:
    drive(FAMILY)


def test_one_member_left_to_draw(oracle: Oracle) -> None:
    for protocol in (2, 3):
        script: list[Command] = [(b"SPOP", b"a"), (b"SRANDMEMBER", b"a"), (b"SADD", b"a", b"only")]
        script += [(b"SRANDMEMBER", b"a"), (b"SPOP", b"a"), (b"EXISTS", b"a")]
        play(oracle, script, protocol)


@pytest.mark.parametrize("members", [512, 513])
def test_a_set_of_integers_is_sorted_until_it_is_too_big(oracle: Oracle, members: int) -> None:
    numbers = [b"%d" % (number * 7919 % 1009 - 500) for number in range(members)]
    play(
        oracle,
        [
            (b"SADD", b"a", *numbers),
            (b"OBJECT", b"ENCODING", b"a"),
            (b"SMEMBERS", b"a"),
            (b"SINTER", b"a", b"a"),
            (b"SREM", b"a", *numbers[:500]),
            (b"OBJECT", b"ENCODING", b"a"),
        ],
    )


def test_an_intset_is_listed_in_order(oracle: Oracle) -> None:
    def exact(_command: Command, ours: Frame, theirs: Frame) -> bool:
        return ours == theirs

    script: list[Command] = [
        (b"SADD", b"a", b"10", b"-2", b"9", b"100"),
        (b"SADD", b"b", b"100", b"9", b"-2"),
    ]
    script += [(b"SMEMBERS", b"a"), (b"SSCAN", b"a", b"0"), (b"SUNION", b"b", b"a"), (b"SINTER", b"a", b"b")]
    script += [(b"SDIFF", b"a", b"c"), (b"SRANDMEMBER", b"a", b"4")]
    play(oracle, script, same=exact)


@pytest.mark.parametrize(("fill", "drop"), [(b"SADD", b"SPOP"), (b"RPUSH", b"RPOP")])
@pytest.mark.parametrize(
    ("count", "size"),
    [(1, 2), (2, 64), (1, 65), (128, 64), (129, 5), (1000, 5), (2000, 5), (1, 8100), (1, 8200)],
)
def test_small_sets_and_lists_are_listpacks(
    newest: list[Oracle], fill: bytes, drop: bytes, count: int, size: int
) -> None:
    elements = [(b"%d" % number).rjust(size, b"x") for number in range(count)]
    encoding = (b"OBJECT", b"ENCODING", b"a")
    script = [(fill, b"a", *elements), encoding, (drop, b"a", b"%d" % (count * 3 // 4)), encoding]
    play(newest[0], script, same=lambda command, *_: command[0] == drop)

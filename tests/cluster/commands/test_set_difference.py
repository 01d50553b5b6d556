from __future__ import annotations

from starling.cluster.commands.collections import difference


class Counting(set):
    lookups = 0

    def __contains__(self, member):
        Counting.lookups += 1
        return super().__contains__(member)


def test_a_difference_with_many_small_sets_is_not_quadratic():
    members = [b"%d" % number for number in range(200)]
    small = [Counting([member]) for member in members[:100]]
    large = Counting(b"%d" % number for number in range(150, 1000))
    assert list(difference(members, [*small, large])) == members[100:150]
    assert Counting.lookups <= len(members)

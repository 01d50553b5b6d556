"""The choice of shards for a restore point, against a model in which slots move while the shards are read."""

from copy import deepcopy
from random import Random

import pytest

from starling.protocol.archiving import NodeState
from starling.tools.lib.archives.points import NotRestorableError, ShardPoint, choose_shares, stale_slots
from starling.tools.lib.nodes.slots import ranges

SLOT, KEYS = 7, range(4)


def shard(name, slots=(), epoch=0, **fields):
    state = NodeState(True, name, 0, node_id=name, config_epoch=epoch, slots=[[*each] for each in slots])
    return ShardPoint(name, name, state, 0, **fields)


class Model:
    """One slot moves between three shards, either way. A fourth has the others. Each step writes a key."""

    def __init__(self, rng):
        self.rng, self.epoch, self.truth = rng, 1, dict.fromkeys(KEYS, 0)
        self.shards = [shard(name) for name in "abc"] + [shard("rest", [(0, SLOT - 1), (SLOT + 1, 16383)])]
        self.data = {"a": dict(self.truth), "b": {}, "c": {}, "rest": {}}
        self.owner, self.target = self.shards[0], None
        self.owner.state.slots = [[SLOT, SLOT]]
        self._moves = self._move()

    def step(self):
        next(self._moves)
        key = self.rng.choice(KEYS)
        self.truth[key] += 1
        is_moved = self.target is not None and key not in self.data[self.owner.stream]
        self.data[(self.target if is_moved else self.owner).stream][key] = self.truth[key]

    def _move(self):
        while True:
            source, target = self.owner, self.rng.choice([e for e in self.shards[:3] if e is not self.owner])
            ours, theirs = self.data[source.stream], self.data[target.stream]
            yield from range(self.rng.randrange(8, 12))
            if self.rng.random() < 0.5:
                theirs.update(ours)
                yield
                theirs.update(ours)
            else:
                target.state.importing = {str(SLOT): source.stream}
                yield
                source.state.migrating, self.target = {str(SLOT): target.stream}, target
                for key in KEYS:
                    theirs[key] = ours[key]
                    del ours[key]
                    yield
            self.epoch += 1
            target.state.slots, target.state.config_epoch, target.state.importing = (
                [[SLOT, SLOT]],
                self.epoch,
                {},
            )
            self.owner, self.target = target, None
            yield
            source.state.slots, source.state.migrating = [], {}
            yield
            ours.clear()


def restored(shares, data):
    found = {}
    for share in sorted(shares, key=lambda each: SLOT not in each.arriving):
        if SLOT in share.slots:
            found |= data[share.shard.stream]
    return found


@pytest.mark.parametrize("seed", range(5))
def test_each_key_has_a_value_that_it_had_while_the_shards_were_read(seed):
    rng = Random(seed)
    model, outcomes = Model(rng), []
    for _ in range(300):
        before, shards, data = dict(model.truth), [], {}
        for reading, each in enumerate(rng.sample(model.shards, 4)):
            for _ in range(rng.randrange(2)):
                model.step()
            shards.append(copy := deepcopy(each))
            copy.reading, data[each.stream] = reading, dict(model.data[each.stream])
        try:
            found = restored(choose_shares(shards), data)
        except NotRestorableError:
            outcomes.append(False)
            continue
        assert all(before[key] <= found[key] <= model.truth[key] for key in KEYS)
        outcomes.append(True)
    assert 200 < sum(outcomes) < 300


def test_a_stale_shard_keeps_the_slots_that_no_successor_has():
    shards = [shard("old", [(0, 16383)], 1, is_stale=True), shard("new", [(0, 9)], 1)]
    shares = choose_shares(shards)
    assert [each.shard.stream for each in shares] == ["new", "old"]
    assert ranges(stale_slots(shares)) == [(10, 16383)]


def test_a_stale_source_needs_a_target_that_is_still_importing():
    source, target = shard("a", [(0, 16383)], is_stale=True), shard("b", reading=1)
    source.state.migrating = {"5": "b"}
    with pytest.raises(NotRestorableError):
        choose_shares([source, target])
    target.state.importing = {"5": "a"}
    assert choose_shares([source, target])[1].arriving == {5: source}


def test_a_move_to_an_unknown_node_is_no_restore_point():
    source = shard("a", [(0, 16383)])
    source.state.migrating = {"5": "b"}
    with pytest.raises(NotRestorableError, match="slot 5 is moving to the node b"):
        choose_shares([source])


@pytest.mark.parametrize(("before", "after"), [("none", "1"), ("none", "all"), ("all", "1")])
def test_a_shard_that_was_read_before_a_growth_takes_the_set_of_the_new_one(before, after):
    """A reading of release 2.0 says `all`."""
    home, new, spare = shard("home", [(0, 16383)], 1), shard("new", [(9000, 16383)], 2), shard("spare")
    home.state.spread, new.state.spread, spare.state.spread = before, after, "7"
    assert [str(each.spread) for each in choose_shares([spare, new, home])] == [after, after]

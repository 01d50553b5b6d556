"""Tests that `rename-command` does not keep the server's own commands from its copies."""

import pytest

from tests.cluster.node.replication.shard import AOF, KEY, Shard

pytestmark = pytest.mark.slow


class Renamed(Shard):
    def options(self):
        options = super().options()
        for pair in (["DEL", ""], ["UNLINK", ""], ["SELECT", "USE"], ["MULTI", ""], ["EXEC", ""]):
            options.set("rename-command", pair)
        return options


def test_an_expiry_reaches_the_replica_and_the_aof_although_del_is_disabled():
    shard = Renamed(shards=1, **AOF)
    shard.primary.call("SET", KEY, "5", "PX", "1")
    shard.run(2)
    shard.write()
    shard.assert_nothing_lost()
    shard.restart(shard.primary, shard.replica)
    shard.assert_nothing_lost()
    assert shard.primary.call("DEL", KEY).startswith(b"ERR unknown command")

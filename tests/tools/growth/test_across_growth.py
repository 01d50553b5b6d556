"""Archives, undo and lost shards on real processes, for times before and after a growth or a shrink."""

from functools import partial

import pytest

from starling.protocol.spread import NONE_SPREAD
from starling.tools.lib.nodes.spread import spread_of
from tests.support.waiting import until
from tests.tools.backup.helpers import at
from tests.tools.growth.helpers import NAMES, fill, held, one_shard, owner, placed, run

pytestmark = [pytest.mark.e2e, pytest.mark.slow]


def test_one_archiver_records_a_growth_and_a_shrink(archiver, server, starling, tmp_path):
    with one_shard(tmp_path / "cluster") as cluster:
        first = cluster.nodes[0]
        plain, where, running = first.standalone_port, at(first.port), archiver(first.standalone_port)
        mark = partial(running.mark, lambda: run(plain, 3, ("INCR", "tick")))
        undo = partial(starling, "undo", at(plain), running.place, "--yes")
        mark()
        # The replay must pass these values between slots and databases that end up on different shards.
        run(plain, 2, *(("SET", f"old:{number}", number) for number in range(20)), ("SWAPDB", 1, 2))
        run(plain, 1, *(("RENAME", f"old:{number}", f"new:{number}") for number in range(20)))
        fill(plain)
        states = [(mark(), held(first.port))]
        for database in (0, 1):
            run(plain, database, *(("DEL", name) for name in NAMES[:30]))
        deleted = mark()

        cluster.grow(3, spread=1)
        undo("--from", states[0][0], "--to", deleted, "--command", "DEL")
        assert placed(cluster) == states[0][1]
        fill(plain, b"grown")
        states.append((mark(), placed(cluster)))
        run(owner(cluster, 16383).port, 0, ("FLUSHALL",))
        run(plain, 0, ("DEL", *NAMES[:20]))
        run(plain, 1, *(("SET", f"new:{number}", "bad") for number in range(20)))
        undo("--from", states[1][0], "--to", mark(), "--match", "key:*", "--match", "new:*")
        assert placed(cluster) == states[1][1]

        start = mark()
        run(plain, 2, ("FLUSHDB",))
        end = mark()
        cluster.autopilot.scale(1)
        until("the shrink", lambda: spread_of(first.admin) == NONE_SPREAD, 120)
        run(plain, 0, *(("APPEND", name, "!") for name in NAMES))
        undo("--from", start, "--to", end, "--command", "FLUSHDB")
        states.append((mark(), held(first.port)))
        assert states[2][1][1] == states[1][1][1] and states[2][1][2] == states[1][1][2]
        assert starling("archive", "log", running.place, "--command", "APPEND").count('"APPEND"') == len(
            NAMES
        )
        starling("archive", "verify", running.place)
        running.stop()

        target = server()
        for time, wanted in states:
            target.call("FLUSHALL")
            starling("restore", at(target.port), running.place, "--at", time, "--yes")
            assert held(target.port) == wanted
        assert "--spread DATABASES" in starling("rebalance", where, code=1)


@pytest.mark.parametrize(("slot", "source"), [(0, "archive"), (0, "backup"), (16383, "backup")])
def test_a_lost_shard_gets_back_only_its_own_keys(archiver, starling, tmp_path, slot, source):
    """The backup is from before the growth."""
    with one_shard(tmp_path / "cluster", node_timeout_ms=3000) as cluster:
        first = cluster.nodes[0]
        plain = first.standalone_port
        fill(plain)
        run(plain, 0, ("FT.CREATE", "items", "SCHEMA", "name", "TAG"), ("SET", "large", bytes(2 << 20)))
        starling("backup", at(first.port), tmp_path / "backup")
        cluster.grow(3, spread=1)
        lost = owner(cluster, slot)
        for node in (each for each in cluster.primaries() if each is not lost):
            for database, keys in held(node.port).items():
                run(node.port, database, *(("DEL", key) for key in [*keys][:5]))
        if source == "archive":
            running = archiver(first.port)
            running.mark(lambda: run(plain, 3, ("INCR", "tick")))
            running.stop()
        wanted, entry = placed(cluster), next(each for each in cluster.primaries() if each is not lost)
        lost.kill()
        until("the failure", lambda: b"fail " in entry.admin.call("CLUSTER", "NODES"))
        starling("restore", at(entry.port), tmp_path / source, "--lost-shards", "--yes")
        assert placed(cluster) == wanted
        assert run(owner(cluster, 0).port, 0, ("FT._LIST",)) == [[b"items"]]

"""Cuts the power of one, several or all nodes. `make power-cuts` runs many more cuts."""

from __future__ import annotations

import os
import time
from itertools import cycle, islice
from random import Random

import pytest

from starling.tools.lib.nodes.topology import view
from tests.power.aims import AIMS
from tests.power.cluster import SHAPES, TIMEOUT_S, PoweredCluster
from tests.power.conftest import on_ext4
from tests.power.disk import FILESYSTEMS
from tests.support.waiting import until

CUTS = int(os.environ.get("STARLING_POWER_CUTS", "0"))
"""The number of cuts on each filesystem, half of them in each shape of cluster."""
SEED = os.environ.get("STARLING_POWER_SEED", "0")
AIM = os.environ.get("STARLING_POWER_AIM")
CHOSEN_AIMS = {shape: [aim for aim in aims if AIM in (None, aim.__name__)] for shape, aims in AIMS.items()}
ALL_CASES = [(filesystem, shape) for filesystem in FILESYSTEMS for shape in SHAPES if CHOSEN_AIMS[shape]]
CASES = ALL_CASES if CUTS or AIM else [("ext4", "sharded"), ("xfs", "unsharded")]
CUTS_PER_CASE = (CUTS + 1) // 2 or 2


@on_ext4
def test_nodes_that_have_just_marked_a_replica_as_failed_keep_their_ids(tmp_path, filesystem):
    with PoweredCluster(tmp_path, filesystem, "unsharded") as cluster, cluster.surviving():
        stopped = cluster.replicas_of("")[0]
        others = [node for node in cluster.nodes if node is not stopped]
        cluster.cut(stopped)
        until("FAIL", lambda: all(any("fail" in one.flags for one in view(node.admin)) for node in others))
        # The AOF's fsync commits the filesystem's journal, with the new name of nodes.conf but not its data.
        cluster.primary().admin.pipeline([("SET", "key", "value")])
        cluster.cut(*others)
        cluster.power_on(*others)
        cluster.wait_ok()


def cut_once(cluster, aim, random):
    """Returns how many nodes lost their power at the aim's moment, or 0 if that never came."""
    with cluster.surviving():
        nodes = random.sample(cluster.nodes, len(cluster.nodes))
        count = random.choice([1, random.randrange(2, len(nodes)), len(nodes), len(nodes)])
        with aim(cluster, random) as busy:
            # Most steps take milliseconds, and a background fsync follows within a second.
            time.sleep(random.choice([0, 0.01, 0.1, 1]) * random.random())
            cluster.cut(*sorted(nodes, key=lambda node: node not in busy)[:count])
        # One node may stay away until it is replaced, so that its copy cannot hide a loss.
        if random.random() < 0.4:
            cluster.power_on(*nodes[1:])
            time.sleep(random.uniform(1, 3) * cluster.options.node_timeout_ms / 1000)
            if cluster.options.unsharded:  # A shard of two needs both nodes for its writes.
                cluster.wait_ok(TIMEOUT_S)
    return count if busy else 0


@pytest.mark.timeout(300 + 60 * CUTS_PER_CASE)
@pytest.mark.parametrize(("filesystem", "shape"), CASES, indirect=["filesystem"])
@pytest.mark.ci_cases(1)
def test_aimed_cuts_lose_nothing_and_need_no_operator(tmp_path, filesystem, shape):
    random = Random(f"{SEED} {filesystem} {shape}")
    with PoweredCluster(tmp_path, filesystem, shape) as cluster:
        partial_before, full_before = cluster.resyncs()
        for number, aim in enumerate(islice(cycle(CHOSEN_AIMS[shape]), CUTS_PER_CASE), 1):
            began_s = time.monotonic()
            count = cut_once(cluster, aim, random) or cut_once(cluster, aim, random)
            assert count, f"missed the {aim.__name__} twice\n{cluster.event_log.text()}"
            partial, full = cluster.resyncs()
            print(
                f"{filesystem}, {shape}, seed {SEED}, cut {number}: {aim.__name__}, {count} of "
                f"{len(cluster.nodes)} nodes, {time.monotonic() - began_s:.0f} s; "
                f"kept {cluster.acknowledged} writes and {len(cluster.users)} shared changes so far, "
                f"checked {cluster.reads} reads, "
                f"with {partial - partial_before} partial resyncs and {full - full_before} full syncs",
                flush=True,
            )

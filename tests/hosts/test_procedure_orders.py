"""Follows all procedures in a random order on one cluster, because one may leave what breaks another.

STARLING_PROCEDURE_SEEDS="2 3 4" tries other orders. A seed repeats the order, but not the timing.
"""

import os
from contextlib import nullcontext
from random import Random

import pytest

from tests.hosts import procedures
from tests.hosts.application import Application

pytestmark = [pytest.mark.release, pytest.mark.timeout(3600), pytest.mark.xdist_group("procedures")]

SEEDS = os.environ.get("STARLING_PROCEDURE_SEEDS", "1").split()
ROUTINE = (
    procedures.restart_all_nodes,
    procedures.upgrade_all_nodes,
    procedures.replace_a_disk,
    procedures.replace_every_disk,
    procedures.replace_a_machine,
    procedures.grow_and_shrink,
    procedures.rehearse_a_restore,
    # The second rotation starts from a shared password, and the first from that of the files.
    procedures.rotate_the_password,
    procedures.rotate_the_password,
    procedures.change_the_schema,
)
"""These are planned, so searches must go on. The other procedures stop the cluster, or repair an outage."""
SILENCE_MAX_S = 3
BUILD_CPU_S = 4
"""In the background, that takes 10 to 15 s. But a waiting search drives a build at full speed, so with less
work, a hand-over to a node without indexes would stay within SILENCE_MAX_S.
"""


def plan(site, application):
    """Pairs each procedure with as much of the application as can run without a documented loss."""
    working, stopped = application.working, nullcontext
    steps = [
        *((each, working) for each in ROUTINE),
        (procedures.restore_one_shard if site.is_sharded else procedures.promote_a_replica, stopped),
        (procedures.restore_the_whole_cluster, stopped),
    ]
    if site.config == "cache":
        return [*steps, (procedures.stop_and_start, stopped), (procedures.free_the_space, working)]
    return [
        *steps,
        (procedures.stop_and_start, working),
        # Nodes exit when their disks fill up, which can lose the reply to a pop, as any crash can.
        (procedures.free_the_space, application.writing),
        (procedures.accept_writes_on_full_disks, working),
    ]


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("blank_site", ["durable-3", "cache-3", "cache-6", "durable-9"], indirect=True)
def test_all_procedures_in_any_order_lose_nothing(blank_site, seed):
    site = blank_site
    choices = Random(f"{site.config} {len(site.names)} {seed}")
    site.deploy()
    procedures.move_a_redis_cluster_in(site)  # Only an empty cluster can import.
    assert site.call("a", "SET", "greeting", "hello") == ["OK"]
    application = Application(site, choices)
    searcher = application.searcher(BUILD_CPU_S)
    print(f"=== The index took {searcher.build_s:.1f} s to build")
    assert searcher.build_s > 2 * SILENCE_MAX_S
    steps = plan(site, application)
    choices.shuffle(steps)
    for procedure, load in steps:
        print(f"=== {procedure.__name__}")
        with application.writing():  # This queues jobs, for the procedures that stop the application too.
            assert site.write()
        with load(), nullcontext() if load is nullcontext else searcher.searching():
            procedure(site)
        if procedure in ROUTINE:
            print(f"=== The longest time without a search result was {searcher.longest_silence_s():.2f} s")
            assert searcher.longest_silence_s() <= SILENCE_MAX_S, procedure.__name__
        application.check()
        searcher.check()
        status = site.shell(procedures.WAIT)
        assert "Code:" not in status, status
    with application.working():
        site.shell("starling check a:7000 --data; starling config diff a:7000")
    application.check()

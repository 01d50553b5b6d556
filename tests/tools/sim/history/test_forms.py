"""Tests that a client gets the same results from scripts and transactions as from plain commands."""

import random

from starling.tools.lib.client.connection import Client
from starling.tools.lib.histories.forms import draw_form
from starling.tools.sim.history.kinds import DEFAULT
from starling.tools.sim.nodes.cluster import PORT, SimCluster
from starling.tools.sim.nodes.process import SimProcess

READS = {"GET s": b"1.5", "GET x": None, "LLEN l": 2, "LRANGE l 0 -1": [b"a", b"b"], "LRANGE x 0 -1": []}


def results(cluster, command):
    rng, address, args, found = random.Random(1), (cluster.hosts[0].host, PORT), command.split(), []

    def send(_):
        client = Client(address)
        for form in {draw_form(rng, DEFAULT, is_read=True) for _ in range(1000)}:
            replies = client.pipeline(form.requests(args, args[1:2]))
            found.append(form.result(address, replies))

    process = SimProcess(cluster, "10.9.9.1", send)
    cluster.until(lambda: not process.alive, 1000)
    assert len(found) > 10
    return found


def test_every_form_gives_the_plain_reply():
    cluster = SimCluster(1, 1, cluster_enabled="no")
    cluster.set("s", "1.5")
    cluster.ask("RPUSH", "l", "a", "b")
    for command, expected in READS.items():
        assert all(each == expected for each in results(cluster, command)), command
    assert {each.code for each in results(cluster, "GET l")} == {"WRONGTYPE"}


def test_every_form_gives_the_refusal():
    assert {each.code for each in results(SimCluster(1, 1), "GET s")} == {"CLUSTERDOWN"}

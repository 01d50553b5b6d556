"""Tests that another host gets no further on the cluster bus than on the client port."""

import sys

import pytest

from starling.protocol.gossip.codec import encode
from starling.protocol.gossip.envelope import PLAIN_LINK
from starling.protocol.gossip.messages import Probe
from tests.hosts.network import PORT
from tests.support.waiting import until

BUS_PORT = PORT + 10000
KEYS = 1000
LOGIN = ("--no-auth-warning", "-a", "secret")
_SEND = f"""
import socket, sys
with socket.socket(type=getattr(socket, sys.argv[1])) as peer:
    peer.connect((sys.argv[2], {BUS_PORT}))
    peer.send(bytes.fromhex(sys.argv[3]))
"""


def start(network, name, address, *login, **options):
    host = network.host(name, f"{address}/24")
    host.start(**options)
    until("the node to answer", lambda: host.cli(*login, "PING") == "PONG")
    return host


def fields(host, *login):
    return dict(line.split(":", 1) for line in host.cli(*login, "CLUSTER", "INFO").splitlines())


def start_ours(network, *login, **options):
    ours = start(network, "ours", "10.77.0.1", *login, **options)
    assert ours.cli(*login, "CLUSTER", "ADDSLOTSRANGE", "0", "16383") == "OK"
    until("the slots to be served", lambda: fields(ours, *login)["cluster_state"] == "ok")
    ours.cli(*login, "EVAL", f"for i = 1, {KEYS} do redis.call('SET', KEYS[1] .. i, i) end", "1", "{a}")
    return ours


@pytest.mark.parametrize(
    ("login", "options", "advice"),
    [
        (LOGIN, {"requirepass": "secret"}, "Give this node the cluster's current password"),
        ((), {"protected_mode": "yes"}, "or set protected-mode no"),
    ],
    ids=["password", "protected-mode"],
)
def test_a_node_that_the_client_port_would_refuse_cannot_take_over(network, login, options, advice):
    ours = start_ours(network, *login, **options)
    other = start(network, "other", "10.77.0.2")
    assert other.cli("CLUSTER", "MEET", ours.address, str(PORT)) == "OK"
    until("the refusal", lambda: advice in other.log and "Refusing the node at 10.77.0.2" in ours.log)
    assert other.cli("CLUSTER", "REPLICATE", ours.cli(*login, "CLUSTER", "MYID")).startswith("ERR")
    assert (fields(ours, *login)["cluster_known_nodes"], ours.cli(*login, "DBSIZE")) == ("1", str(KEYS))


@pytest.mark.parametrize("kind", ["SOCK_DGRAM", "SOCK_STREAM"])
def test_a_message_in_plaintext_is_dropped(network, kind):
    ours = start_ours(network, *LOGIN, requirepass="secret")
    frame = encode(Probe("f" * 40, 1, 7, 0, 0, 0))
    if kind == "SOCK_STREAM":
        frame = PLAIN_LINK + BUS_PORT.to_bytes(2, "big") + frame
    network.host("other", "10.77.0.2/24").run(sys.executable, "-c", _SEND, kind, ours.address, frame.hex())
    until("the refusal", lambda: fields(ours, *LOGIN)["cluster_stats_frames_unauthenticated"] == "1")
    assert not [name for name in fields(ours, *LOGIN) if name.endswith(f"{Probe.kind}_received")]


def test_only_nodes_with_the_password_share_the_messages_of_pub_sub(network):
    ours = start_ours(network, *LOGIN, requirepass="secret")
    other = start(network, "other", "10.77.0.2")
    member = start(network, "member", "10.77.0.3", *LOGIN, requirepass="secret")
    nodes = {ours: LOGIN, other: (), member: LOGIN}
    for host, login in nodes.items():
        host.cli(*login, "CLUSTER", "MEET", ours.address, str(PORT))
        host.spawn("redis-cli", "-p", str(PORT), *login, "SUBSCRIBE", "news")
        until("the subscription", lambda host=host, login=login: host.cli(*login, "PUBSUB", "CHANNELS"))
    until("the refusal", lambda: "refuses this node" in other.log)

    def has_spread():
        for host, login in nodes.items():
            host.cli(*login, "PUBLISH", "news", f"from-{host.name}")
        return "from-member" in ours.log and "from-ours" in member.log and "from-other" in other.log

    until("the messages", has_spread)
    assert "from-other" not in ours.log + member.log
    assert "from-ours" not in other.log

"""A simulated unsharded cluster with Sentinel ports, and queries for its primary."""

from tests.cluster.node.standalone.clients import STANDALONE, Client, unsharded

SENTINEL, READS = 26379, 6380
NAME = "mymaster"


def monitored(count=3, **settings):
    return unsharded(count, sentinel_port=str(SENTINEL), **settings)


def ask(cluster, host, *args):
    client = Client(cluster, host, SENTINEL)
    reply = client.call(*args)
    client.link.close()
    return reply


def address(cluster, host):
    return ask(cluster, host, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME)


def address_of(host, port=STANDALONE):
    return [host.host.encode(), b"%d" % port]

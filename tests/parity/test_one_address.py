"""Compares the standalone port of three shards with a standalone redis-server, on random requests."""

from dataclasses import dataclass, replace
from functools import partial

import pytest

from starling.protocol.keyslot import key_slot
from starling.protocol.resp.primitives import encode_command
from starling.testing import Cluster
from tests.cluster.node.endpoints import RawClient
from tests.cluster.node.standalone.clients import STANDALONE
from tests.cluster.node.standalone.routing.cluster import Routed
from tests.parity import corrections, drive
from tests.parity import draws as st
from tests.parity.compare import difference
from tests.parity.drive_clients import NOTHING
from tests.parity.families import hashes, pubsub
from tests.parity.families.standalone import FAMILIES
from tests.support import multi_client
from tests.support.frames import frames
from tests.support.oracle import Connection

pytestmark = pytest.mark.parity

COMMANDS = drive.COMMANDS_WANTED // 10
ONE_CLIENT = {"hashes": hashes.FAMILY} | {
    name: family
    for name, family in FAMILIES.items()
    # The generated programs use undeclared keys.
    if isinstance(family, drive.Family) and name not in ("scripts", "functions")
}
SEVERAL_CLIENTS = {"pubsub": pubsub.FAMILY} | {name: FAMILIES[name] for name in ("blocking", "transactions")}
SPLIT = {"mget", "del", "unlink", "exists", "touch"}
LEFT_OUT = ("@", "debug", "object|encoding", "select", "swapdb")
"""The fuzzer's markers for expiry, and what is about one node, and SELECT, whose refusal differs."""
UNAVAILABLE = {"SELECT", "SWAPDB", "CLIENT", "SSUBSCRIBE", "SUNSUBSCRIBE", "SPUBLISH"}
NOT_IN_MULTI = {"FLUSHALL", "WAIT", "PUBSUB", "SUBSCRIBE", "UNSUBSCRIBE", "PSUBSCRIBE", "PUNSUBSCRIBE"}


@pytest.fixture
def redis(reference):
    if reference.is_redis_7_0:
        pytest.skip("needs Redis 7.4 from `make peers`")
    return reference


@pytest.fixture(scope="module")
def shards():
    with Cluster(
        one_address=True, replicas=0, node_timeout_ms=60_000, cluster_settle_ms=100, rdb_format="redis-7.4"
    ) as cluster:
        yield cluster


@pytest.fixture
def port(shards):
    """Like `reference`, the cluster gets its configuration back after the test."""
    client = shards.client(shards.nodes[0])
    before = client.config_get()
    yield shards.nodes[0].standalone_port
    for name, value in before.items() - client.config_get().items():
        client.config_set(name, value)


@dataclass
class Pipelined:
    """Sends each case to real nodes as one pipeline. Redis does not get the requests that a cluster must
    refuse, so the later replies also show that those changed nothing.
    """

    family: drive.Family
    port: int

    def cases(self):
        # Two cases in five have all keys in one slot, which is the entry node's or another's.
        return st.builds(self._case, self.family.cases(), st.sampled_from([b"", b"", b"", b"{a}", b"{b}"]))

    def _case(self, case, tag):
        keys, questions = self.family.keys, (*self.family.state, "TYPE KEY", "PEXPIRETIME KEY", "DUMP KEY")
        script = [*corrections.for_redis_7_4(case.script), (b"DBSIZE",), (b"KEYS", b"*")]
        script += [drive.ask(question, key) for question in questions for key in keys]
        kept = (
            each
            for each in script
            if not (drive.name_of(each).startswith(LEFT_OUT) or drive.drawn_key(each) is not None)
        )
        return replace(
            case, script=[tuple(tag + arg if arg in keys else arg for arg in each) for each in kept]
        )

    def play(self, oracle, case, _soon_ms, coverage):
        script = [(b"FLUSHALL",), *case.options, *case.script]
        connection = Connection(self.port, case.protocol)
        ours = zip(script, frames(connection.pipeline(script)), strict=True)
        connection.close()
        served = [
            (command, reply) for command, reply in ours if not is_rightly_refused(oracle, command, reply)
        ]
        theirs = frames(oracle.connection(case.protocol).pipeline(command for command, _ in served))
        for (command, mine), other in zip(served, theirs, strict=True):
            if coverage:
                coverage.note(command, mine.kind)
            if not self._same(command, mine, corrections.with_kept_wording(other)):
                raise drive.Differs(difference(script, case.protocol, b"%r" % (mine,), b"%r" % (other,)))

    def _same(self, command, ours, theirs):
        if drive.name_of(command) == "scan" and ours.children and theirs.children:
            # One call may end with a shard.
            return command[1] != b"0" or set(ours.children[1].children) <= set(theirs.children[1].children)
        return ours == theirs or self.family.same(command, ours, theirs)


def is_rightly_refused(oracle, command, reply):
    if reply.kind != b"-":
        return False
    if reply.text.startswith(b"CROSSSLOT") and drive.name_of(command) not in SPLIT:
        return len({key_slot(key.text) for key in oracle.call("COMMAND", "GETKEYS", *command).children}) > 1
    return drive.name_of(command) in ("sort", "sort_ro") and b"Cluster mode" in reply.text


@pytest.mark.parametrize("name", ONE_CLIENT)
def test_pipelines(redis, port, name):
    drive.drive(redis, Pipelined(ONE_CLIENT[name], port), COMMANDS, needs_coverage=False)


class RoutedClients:
    """Replaces StarlingClients with clients of `entries` nodes. These are simulated, because only then does
    silence prove that a client is blocked.
    """

    def __init__(self, cluster, entries, clients, count, protocol, _harness):
        self._cluster, self._clients = cluster, clients
        self._waiting = {}
        while clients:
            clients.pop().link.close()
        for number in range(count):
            clients.append(RawClient(cluster.simulation))
            cluster._client_world.connect(cluster.hosts[number % entries].host, STANDALONE, clients[-1])
        cluster.until(lambda: all(client.link for client in clients), 1000)
        for client in clients:
            assert client.send(b"HELLO %d\r\nFLUSHALL\r\n" % protocol, 200).endswith(b"+OK\r\n")

    def ids(self):
        return range(len(self._clients))

    def is_waiting(self, client):
        return client in self._waiting

    def blocked_requests(self):
        return list(self._waiting.values())

    def play(self, client, argv):
        self._clients[client].link.write(encode_command(argv))
        self._cluster.simulation.run_for(30)
        got = [each.take(0) for each in self._clients]
        self._waiting = {
            each: sent for each, sent in (self._waiting | {client: argv}).items() if not got[each]
        }
        return got


@dataclass
class WithinOneSlot:
    """Gives a family's keys one hash tag, and leaves out the requests that the port refuses."""

    family: object

    def cases(self):
        return self.family.cases().map(lambda case: replace(case, script=list(self._steps(case.script))))

    def _steps(self, script):
        may_be_in_multi = set()
        for step in script:
            name = step.argv[0]
            if step.argv[:3] == ("BZMPOP", "0", "3"):
                continue  # It makes MIN or MAX a key, in another slot.
            if name == "MULTI":
                may_be_in_multi.add(step.client)
            keys = step.argv[1:] if name == "GET" else ("k", "l")
            if name not in UNAVAILABLE and not (step.client in may_be_in_multi and name in NOT_IN_MULTI):
                yield replace(step, argv=tuple(f"{{k}}{arg}" if arg in keys else arg for arg in step.argv))

    def play(self, *args):
        self.family.play(*args)


@pytest.mark.parametrize("name", SEVERAL_CLIENTS)
def test_several_clients(redis, monkeypatch, name):
    entries = 3 if name == "blocking" else 1  # The subscribers of other nodes are counted slightly late.
    monkeypatch.setattr(multi_client, "StarlingClients", partial(RoutedClients, Routed(), entries, []))
    family = replace(SEVERAL_CLIENTS[name], before=NOTHING, listeners=0, expiring_keys=())
    drive.drive(redis, WithinOneSlot(family), COMMANDS // 2, needs_coverage=False)

"""Compares sentinel-port with Redis 8.8's Sentinel while servers that have a password are unhealthy."""

import signal
import socket
from functools import partial

import pytest
import redis

from starling.tools.lib.local.ports import free_port
from starling.tools.lib.local.processes import NODE_COMMAND
from tests.apps.sentinels import HOST, NAME, PASSWORD, wait_for_instances
from tests.support.peers import is_expected, peer_program
from tests.support.waiting import until

pytestmark = [
    pytest.mark.slow,
    pytest.mark.timeout(600),
    pytest.mark.skipif(not is_expected("redis-8.8"), reason="redis-8.8 is not installed"),
]

COMMON = (
    f"requirepass {PASSWORD}\nmasterauth {PASSWORD}\nrepl-diskless-sync-delay 0\nbusy-reply-threshold 100\n"
)


class Server:
    """A process. Sentinel clients are given its `listed_port`."""

    def __init__(self, start, parent, command, port, config, listed_port=0):
        self.port, self.listed_port, self.folder = port, listed_port or port, parent / str(port)
        self.folder.mkdir()
        path = self.folder / "server.conf"
        path.write_text(f"port {port}\nbind {HOST}\ndir {self.folder}\n{config}\n")
        mode = ["--sentinel"] if config.startswith("sentinel") else []
        self._start = partial(start, path, *mode, command=command)
        self.start()

    def start(self, *arguments):
        self.running = self._start(*arguments)

    def call(self, request):
        return call(self.port, request, PASSWORD)


def call(port, request, password=None, username=None):
    options = {"protocol": 2, "retry": None, "decode_responses": True, "socket_timeout": 60}
    with redis.Redis(HOST, port, username=username, password=password, **options) as client:
        client.response_callbacks.clear()
        return client.execute_command(*request.split())


class WithSentinels:
    """`replica` is made unhealthy, `sentinel_port` is asked, and killing `voters` leaves no quorum."""

    def __init__(self, start, folder):
        command, port = [peer_program("redis-8.8")], free_port()
        self.primary = Server(start, folder, command, port, COMMON)
        self.replica = Server(start, folder, command, free_port(), f"{COMMON}replicaof {HOST} {port}")
        expect("the link", lambda: "link_status:up" in self.replica.call("INFO"), True)
        config = f"sentinel monitor {NAME} {HOST} {port} 2\nsentinel auth-pass {NAME} {PASSWORD}"
        asked, *self.voters = (Server(start, folder, command, free_port(), config) for _ in range(3))
        self.sentinel_port = asked.port
        wait_for_instances(asked.port, 1, 2)
        call(asked.port, "SENTINEL DEBUG info-period 100")
        call(asked.port, f"SENTINEL SET {NAME} down-after-milliseconds 1000")


class WithStarling:
    """Has the attributes of WithSentinels."""

    def __init__(self, start, folder):
        command, ports = NODE_COMMAND, [free_port(4) for _ in range(3)]
        config = f"{COMMON}cluster-enabled yes\ncluster-unsharded yes\ncluster-settle-ms 300\n"
        config += "cluster-node-timeout 5000\ncluster-script-timeout-ms 1000\ncluster-sick-failover no\n"
        config += "appendonly no\ncluster-write-acks 0\n"  # As on Redis, so a restart needs a full sync.
        config += "cluster-seeds " + " ".join(f"{HOST}:{port}@{port + 1}" for port in ports)
        nodes = []
        for port in ports:
            own = f"\ncluster-port {port + 1}\nstandalone-port {port + 2}\nsentinel-port {port + 3}"
            nodes.append(Server(start, folder, command, port, config + own, port + 2))
        wait_for_instances(ports[0] + 3, 2, 2)
        self.primary, *self.voters = sorted(nodes, key=lambda each: each.call("ROLE")[0])
        self.replica, self.sentinel_port = self.voters[0], self.primary.port + 3
        # Like the Sentinels, it now has no second replica to promote.
        self.voters[1].call("CONFIG SET replica-priority 0")


def expect(what, read, wanted):
    def matches():
        assert read() == wanted
        return True

    until(what, matches, pause_s=0.1, despite=(AssertionError, redis.ConnectionError))


def shows(side, server, **wanted):
    """Waits until the Sentinel port describes `server` with these fields."""

    def read():
        listed = call(side.sentinel_port, "SENTINEL MASTERS") + call(
            side.sentinel_port, f"SENTINEL REPLICAS {NAME}"
        )
        maps = [dict(zip(each[::2], each[1::2], strict=True)) for each in listed]
        fields = next(each for each in maps if each["port"] == str(server.listed_port))
        fields["has-down-time"] = fields.get("master-link-down-time") != "0"
        fields["is-down"] = "s_down" in fields["flags"]
        return {name: fields[name.replace("_", "-")] for name in wanted}

    expect("the instance's fields", read, wanted)


def refusal(side, subcommand):
    try:
        call(
            side.sentinel_port,
            f"SENTINEL {subcommand} {NAME}",
            PASSWORD if isinstance(side, WithStarling) else None,
        )
    except redis.ResponseError as error:
        return str(error)


def wrong_masterauth(side):
    side.replica.call("CONFIG SET masterauth wrong")
    side.replica.call("CLIENT KILL TYPE master")
    shows(side, side.replica, flags="slave", master_link_status="err", has_down_time=True)
    side.replica.call(f"CONFIG SET masterauth {PASSWORD}")


def priorities(side):
    side.replica.call("CONFIG SET replica-priority 0")
    shows(side, side.replica, slave_priority="0")
    assert refusal(side, "FAILOVER") == "NOGOODSLAVE No suitable replica to promote"
    side.replica.call("CONFIG SET replica-priority 170")
    shows(side, side.replica, slave_priority="170")


def busy(side):
    for server in (side.replica, side.primary):
        # Sentinel would otherwise kill the script as soon as it flags the server.
        server.call("ACL SETUSER default -script|kill")
        server.call(f"ACL SETUSER admin on >{PASSWORD} +@all")
        with socket.create_connection((HOST, server.port)) as sock:
            sock.sendall(f"AUTH {PASSWORD}\r\nEVAL 'while 1 do end' 0\r\n".encode())
            shows(side, server, is_down=True)
            address = call(side.sentinel_port, f"SENTINEL GET-MASTER-ADDR-BY-NAME {NAME}")
            assert address == [HOST, str(side.primary.listed_port)]
            call(server.port, "SCRIPT KILL", PASSWORD, "admin")


def failed_save(side):
    path = side.replica.folder / "dump.rdb"
    path.unlink(missing_ok=True)
    path.mkdir()
    side.replica.call("BGSAVE")
    shows(side, side.replica, is_down=True, master_link_status="ok")
    path.rmdir()
    side.replica.call("CONFIG SET stop-writes-on-bgsave-error no")


def suspended(side):
    side.replica.running.process.send_signal(signal.SIGSTOP)
    shows(side, side.replica, is_down=True)
    side.replica.running.process.send_signal(signal.SIGCONT)


def dead_then_syncing_and_loading(side):
    side.replica.running.kill()
    shows(side, side.replica, flags="s_down,slave,disconnected")
    (side.replica.folder / "dump.rdb").unlink(missing_ok=True)
    side.primary.call("CONFIG SET repl-diskless-sync-delay 600 rdbcompression no")
    side.primary.call("MSET " + " ".join(f"{key} {'v' * 1024}" for key in range(2000)))
    side.replica.start("--key-load-delay", "20000", "--loading-process-events-interval-bytes", "1024")
    # Sentinel lets clients read from a replica that has no data yet. Starling does not.
    fields = {"master_link_status": "err", "is_down": isinstance(side, WithStarling)}
    expect("the sync", lambda: "state=wait_bgsave" in side.primary.call("INFO"), True)
    shows(side, side.replica, **fields)
    side.primary.call("CONFIG SET repl-diskless-sync-delay 0")
    expect("the load", lambda: "\nloading:1" in side.replica.call("INFO"), True)
    shows(side, side.replica, **fields)
    side.replica.call("CONFIG SET key-load-delay 0")


@pytest.mark.parametrize("deployment", [WithSentinels, WithStarling])
def test_unhealthy_states_are_reported_alike(start, tmp_path, deployment):
    side = deployment(start, tmp_path)
    for state in (
        wrong_masterauth,
        priorities,
        busy,
        failed_save,
        suspended,
        dead_then_syncing_and_loading,
    ):
        state(side)
        shows(side, side.primary, flags="master")
        shows(side, side.replica, flags="slave", master_link_status="ok", has_down_time=False)
    for voter in side.voters:
        voter.running.kill()
    no_quorum = (
        "NOQUORUM 1 usable Sentinels. Not enough available Sentinels to reach the specified quorum for "
        "this master. Not enough available Sentinels to reach the majority and authorize a failover"
    )
    expect("the lost quorum", lambda: refusal(side, "CKQUORUM"), no_quorum)

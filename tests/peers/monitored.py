"""A workload that moves the monitoring fields of Redis or Starling, and records the values that it sees.

Each step holds a state until the fields that it is meant to move have moved, so load cannot hide a change.
"""

from __future__ import annotations

import os
import re
import signal
from collections import defaultdict
from contextlib import ExitStack, closing, suppress

from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.local.ports import free_port
from tests.support.frames import parse_reply
from tests.support.oracle import Connection
from tests.support.server_process import Launch, ServerProcess
from tests.support.waiting import until

_PER_ITEM = re.compile(r"^(db|slave|listener)\d+$|^(cmdstat|errorstat|latency_percentiles_usec)_.*")
_MESSAGE_TYPE = re.compile(r"(?<=^cluster_stats_messages_).+(?=_(sent|received)$)")
_TIMEOUT_S = 60
LARGE = "x" * (1 << 20)


def info_fields(text: bytes) -> list[tuple[str, str]]:
    """Parses INFO or CLUSTER INFO. A line such as `db0:keys=1,expires=0` gives `db.keys` and `db.expires`."""
    found = []
    for name, value in re.findall(r"^([^#\r\n:]+):([^\r\n]*)", text.decode(), re.MULTILINE):
        if match := _PER_ITEM.match(name):
            kind = match[1] or match[2]
            found += [(f"{kind}.{part}", item) for part, item in re.findall(r"([^,=]+)=([^,]*)", value)]
        else:
            found.append((_MESSAGE_TYPE.sub("TYPE", name), value))
    return found


def _memory_fields(pairs):
    for name, value in zip(pairs[::2], pairs[1::2], strict=True):
        if value.children:
            yield from _memory_fields(value.children)
        else:
            yield name.text.decode(), value.text.decode()


def _writer(server: ServerProcess):
    return lambda: server.do("SET", "a", "b")


class Workload:
    """`seen` maps each field to its values, `events` holds the latency events, and `resets` says for each
    field that was above 1 whether CONFIG RESETSTAT cleared it.
    """

    def __init__(self, kind: str, launch: Launch, unix_socket: str) -> None:
        self.seen: dict[str, set[str]] = defaultdict(set)
        self.events: set[str] = set()
        self.resets: dict[str, bool] = {}
        self._kind, self._launch, self._unix_socket = kind, launch, unix_socket

    def run(self) -> None:
        server = self._start("--unixsocket", self._unix_socket)
        other = self._start("--bind", "127.0.0.1", "-::1")
        for step in (self._clients, self._limits, self._commands, self._expiry, self._eviction, self._aof):
            with ExitStack() as self._connections:
                step(server)
        with ExitStack() as self._connections:
            self._replication(server, other)
            self._slow_sync(server, other)
            self._children(server)
            self._reset(server)
            self._reset(other)
            self._cluster()

    def _start(self, *args: str) -> ServerProcess:
        server = self._launch(self._kind, "--latency-monitor-threshold", "1", *args)
        self._read(server)
        return server

    def _client(self, server: ServerProcess, *commands: str) -> Connection:
        """Opens a connection and sends commands without reading their replies."""
        client = self._connections.enter_context(closing(Connection(server.port, timeout_s=_TIMEOUT_S)))
        for command in commands:
            client.send(*command.split())
        return client

    def _read(self, server: ServerProcess, *, is_loading: bool = False) -> None:
        call = server.client.call
        found = info_fields(call("INFO", "everything", "debug").text)
        if not is_loading:
            found += re.findall(r"(\S+?)=(\S*)", call("CLIENT", "LIST").text.decode())
            found += _memory_fields(call("MEMORY", "STATS").children)
            self.events |= {each.children[0].text.decode() for each in call("LATENCY", "LATEST").children}
        if ("cluster_enabled", "1") in found:
            found += info_fields(call("CLUSTER", "INFO").text)
        self._note(found)

    def _note(self, fields) -> None:
        for name, value in fields:
            self.seen[name].add(value)

    def _await(
        self, server: ServerProcess, names: str, repeat=lambda: None, *, is_loading: bool = False
    ) -> None:
        """Reads the fields until all of `names` have moved. `repeat` is called before each try."""

        def unmoved() -> str:
            repeat()
            self._read(server, is_loading=is_loading)
            return " ".join(name for name in names.split() if len(self.seen.get(name, ())) < 2)

        wait_until(f"fields to move on {self._kind}", unmoved, _TIMEOUT_S)

    def _reach(self, server: ServerProcess, section: str, name: str, value: str) -> None:
        server.wait_for(section, name, value)
        self._read(server)

    def _reset(self, server: ServerProcess) -> None:
        """Compares the fields before and after CONFIG RESETSTAT, with no other work in between."""
        reads = ["INFO everything debug"] + ["CLUSTER INFO"] * int(server.info("cluster", "cluster_enabled"))
        server.run("MULTI", *reads, "CONFIG RESETSTAT", *reads)
        texts = [each.text for each in server.client.call("EXEC").children]
        before, after = (
            dict(info_fields(b"".join(part))) for part in (texts[: len(reads)], texts[-len(reads) :])
        )
        for name, value in before.items():
            if (
                "." not in name
                and re.fullmatch(r"[\d.]+", value)
                and value.count(".") < 2
                and float(value) > 1
            ):
                # CONFIG RESETSTAT itself is the first command after the reset.
                allowed = len(reads) if name == "total_commands_processed" else 0
                self.resets[name] = self.resets.get(name, True) and float(after[name]) <= allowed

    # Steps

    def _clients(self, server: ServerProcess) -> None:
        server.run("XGROUP CREATE stream group $ MKSTREAM", "ACL SETUSER few on nopass ~a &a +@all -ping")
        self._client(server, "SUBSCRIBE a", "PSUBSCRIBE b", "SSUBSCRIBE c")
        self._client(server, "SELECT 1", "WATCH a", "MULTI", "SET a b")
        self._client(server, "BLPOP list 1000")
        self._client(server, "XREADGROUP GROUP group consumer BLOCK 0 STREAMS stream >")
        self._client(server, "HELLO 3 SETNAME name", "CLIENT TRACKING ON", "GET a")
        self._client(
            server, "CLIENT SETINFO lib-name a", "CLIENT SETINFO lib-ver 1", "CLIENT TRACKING ON BCAST"
        )
        self._client(server, "AUTH few any", *["AUTH no no", "PING", "GET b", "PUBLISH b b"] * 2)
        self._client(server)._socket.sendall(b"*2\r\n$4\r\nECHO\r\n$900000\r\n" + bytes(100_000))
        server.run("SETRANGE large 1000000 x")
        self._client(server, *["GET large"] * 16)
        self._await(
            server,
            "sub psub ssub db watch multi multi-mem name resp redir lib-name lib-ver user qbuf omem oll "
            "events age idle clients_in_timeout_table total_blocking_keys_on_nokey tracking_total_keys "
            "tracking_total_prefixes acl_access_denied_channel client_recent_max_input_buffer "
            "client_recent_max_output_buffer instantaneous_input_kbps instantaneous_output_kbps "
            "instantaneous_ops_per_sec instantaneous_eventloop_cycles_per_sec "
            "instantaneous_eventloop_duration_usec uptime_in_seconds lru_clock",
        )

    def _limits(self, server: ServerProcess) -> None:
        def twice(field: str, directive: str, low: str, default: str, request: bytes) -> None:
            server.ok("CONFIG", "SET", directive, low)
            for _ in range(2):
                with suppress(OSError):
                    self._client(server)._socket.sendall(request)
            until(f"{field} on {self._kind}", lambda: int(server.info("stats", field) or 0) >= 2)
            self._read(server)
            server.ok("CONFIG", "SET", directive, default)

        unfinished = b"*2\r\n$4\r\nECHO\r\n$9000000\r\n" + bytes(3 << 20)
        server.run("CLIENT NO-EVICT ON", "CLIENT KILL TYPE normal")
        twice("rejected_connections", "maxclients", "1", "1000", b"")
        twice("evicted_clients", "maxmemory-clients", "1mb", "0", unfinished)
        twice(
            "client_query_buffer_limit_disconnections", "client-query-buffer-limit", "1mb", "1gb", unfinished
        )
        twice(
            "client_output_buffer_limit_disconnections",
            "client-output-buffer-limit",
            "normal 500kb 0 0",
            "normal 0 0 0",
            b"GET large\r\n" * 16,
        )

    def _commands(self, server: ServerProcess) -> None:
        server.run(
            "CONFIG SET sanitize-dump-payload yes hz 20", "HSET hash a 1", "GET missing", "GET missing"
        )
        payload = server.client.call("DUMP", "hash").text
        for key in ("restored", "again"):
            server.ok("RESTORE", key, 0, payload)
        server.do("GET", "hash")
        server.do("FUNCTION", "LOAD", "#!lua name=library\nredis.register_function('f', function() end)")
        server.client.pipeline([b"EVAL", b"return %d" % number, b"0"] for number in range(510))
        server.run("DEBUG SLEEP 0.002")
        server.client.pipeline(
            [b"SADD", key, *(b"m%0100d" % n for n in range(10_000))] for key in (b"a", b"b")
        )
        server.run("MULTI", "UNLINK a b", "INFO memory")
        self._note(info_fields(server.client.call("EXEC").children[1].text))
        self._await(server, "lazyfreed_objects")

    def _expiry(self, server: ServerProcess) -> None:
        server.run("SET lasting value EX 1000", "HSET fields a 1 b 2 c 3", "HEXPIRE fields 1000 FIELDS 1 a")
        server.run("HPEXPIRE fields 1 FIELDS 2 b c")
        self._await(server, "db.avg_ttl db.subexpiry expired_subkeys")
        script = "for i = 1, 10000 do redis.call('SET', 'short' .. i, 'value', 'PX', 1) end"
        names = ("expired_stale_perc", "expired_time_cap_reached_count", "expire_cycle_cpu_milliseconds")

        def has_moved() -> bool:
            if int(server.do("DBSIZE")[1:]) < 100:
                server.do("EVAL", script, 0)
            self._read(server)
            return "expire-cycle" in self.events and all(len(self.seen[name]) > 1 for name in names)

        until(f"active expiry to be measured on {self._kind}", has_moved)

    def _eviction(self, server: ServerProcess) -> None:
        server.run("CONFIG SET maxmemory 1")
        self._await(server, "current_eviction_exceeded_time total_eviction_exceeded_time", _writer(server))
        server.run("CONFIG SET maxmemory-policy allkeys-lru")
        self._await(server, "evicted_keys", _writer(server))
        server.run("CONFIG SET maxmemory 0", "FLUSHALL")

    def _aof(self, server: ServerProcess) -> None:
        server.run("DEBUG SET-ACTIVE-EXPIRE 0", "DEBUG POPULATE 3000")
        self._await(
            server, "rdb_last_load_keys_expired", lambda: server.run("SET gone value PX 1", "DEBUG RELOAD")
        )
        server.run("CONFIG SET appendonly yes")
        self._reach(server, "persistence", "aof_rewrite_in_progress", "0")
        server.run("MULTI", f"SET a {LARGE}", "BGREWRITEAOF", "INFO persistence")
        self._note(info_fields(server.client.call("EXEC").children[-1].text))

        def read_before_the_flush() -> None:
            _, info, memory = map(parse_reply, server.client.many(b"SET a b\r\nINFO\r\nMEMORY STATS\r\n", 3))
            self._note([*info_fields(info.text), *_memory_fields(memory.children)])

        self._await(server, "aof_buffer_length mem_aof_buffer aof.buffer", read_before_the_flush)
        self._await(server, "aof_base_size aof_last_cow_size")
        self._reach(server, "persistence", "aof_rewrite_in_progress", "0")
        server.run("CONFIG SET appendonly no", "SAVE", "BGSAVE")
        self._await(server, "rdb_last_bgsave_time_sec rdb_last_cow_size")
        self._await(server, "used_cpu_sys_children used_cpu_user_children", lambda: server.do("BGSAVE"))

    def _replication(self, primary: ServerProcess, replica: ServerProcess) -> None:
        self._reach(primary, "persistence", "rdb_bgsave_in_progress", "0")
        primary.run(f"MIGRATE 127.0.0.1 {replica.port} a 0 60000")
        primary.run("CONFIG SET repl-diskless-sync no repl-backlog-size 16kb min-replicas-to-write 1")
        self._read(primary)
        replica.replicate(primary)
        self._await(primary, "min_slaves_good_slaves")
        replica.run("CONFIG SET replica-read-only no replica-priority 5", "SET local value EX 1000")
        primary.run("RPUSH local value")
        self._await(replica, "unexpected_error_replies slave_expires_tracked_keys")
        replica.run("CONFIG SET replica-read-only yes replica-priority 6 replica-announced no")
        for count in ("1", "2"):
            primary.run("SET a b", "CLIENT KILL TYPE replica")
            self._reach(primary, "stats", "sync_partial_ok", count)
        self._reach(replica, "replication", "master_link_status", "up")
        replica.run("REPLICAOF NO ONE", "SET diverged yes")
        self._read(replica)
        replica.replicate(primary)
        self._await(replica, "instantaneous_input_repl_kbps", _writer(primary))
        self._await(primary, "instantaneous_output_repl_kbps slave.offset", _writer(primary))
        # A replica that reads nothing makes the primary buffer the stream.
        stuck = self._client(primary, "SYNC")
        until("the second replica", lambda: "state=online" in primary.info("replication", "slave1"))
        primary.run(*[f"SET a {LARGE}"] * 12)
        self._await(primary, "mem_clients_slaves clients.slaves")
        stuck.close()
        replica.catch_up(primary)

    def _slow_sync(self, primary: ServerProcess, replica: ServerProcess) -> None:
        """Slows down a full sync until its progress has been seen."""
        replica.run("REPLICAOF NO ONE", "SET diverged yes")
        replica.run("CONFIG SET key-load-delay 1000 loading-process-events-interval-bytes 1024")
        primary.run("CONFIG SET min-replicas-to-write 0", "DEBUG POPULATE 20000")
        replica.run(f"REPLICAOF 127.0.0.1 {primary.port}")
        progress = (
            "loading_start_time loading_total_bytes loading_rdb_used_mem loading_loaded_bytes "
            "loading_loaded_perc loading_eta_seconds master_sync_total_bytes master_sync_read_bytes "
            "master_sync_perc"
        )
        for name in progress.split():
            self.seen[name].add("0")  # These exist only during the load, so any other value is a change.
        self._await(replica, f"{progress} loading master_sync_in_progress", is_loading=True)
        replica.run("CONFIG SET key-load-delay 0")
        replica.catch_up(primary)

    def _children(self, server: ServerProcess) -> None:
        """Watches a slow BGSAVE and a slow AOF rewrite, and kills their processes."""
        server.wait_for_bgsave()
        server.run("CONFIG SET stop-writes-on-bgsave-error no")
        for command, delay_us, names, status in (
            (
                "BGSAVE",
                1000,
                "rdb_current_bgsave_time_sec current_fork_perc current_cow_size current_cow_peak",
                "rdb_last_bgsave_status",
            ),
            ("BGREWRITEAOF", 100_000, "aof_current_rewrite_time_sec", "aof_last_bgrewrite_status"),
        ):
            server.run(f"CONFIG SET rdb-key-save-delay {delay_us}", command)
            self._await(server, names)
            os.kill(int(re.findall(r"started by pid (\d+)", server.log)[-1]), signal.SIGKILL)
            self._await(server, status)

    def _cluster(self) -> None:
        nodes = []
        for slots in ("0 8191", "8192 16383"):
            bus_port = free_port()
            nodes.append(self._start("--cluster-enabled", "yes", "--cluster-port", str(bus_port)))
            nodes[-1].run(f"CLUSTER SET-CONFIG-EPOCH {len(nodes) + 1}", f"CLUSTER ADDSLOTSRANGE {slots}")
        first, second = nodes
        first.run(f"CLUSTER MEET 127.0.0.1 {second.port} {bus_port}")
        self._await(first, "cluster_state cluster_known_nodes")
        self._await(
            first,
            "cluster_connections mem_cluster_links cluster_stats_messages_TYPE_sent "
            "cluster_stats_messages_TYPE_received",
            lambda: first.do("PUBLISH", "a", LARGE[:9999]),
        )
        self._reset(first)
        first.run("CONFIG SET cluster-node-timeout 100")
        second.kill()
        self._await(first, "cluster_slots_pfail")

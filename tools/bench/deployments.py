"""Runs a primary and two replicas that clients find through Sentinel: Redis with three Sentinels, or an
unsharded Starling cluster with sentinel-port.
"""

from __future__ import annotations

import subprocess
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from starling.tools.admin.client import AdminError, Client, info
from starling.tools.admin.common.waiting import wait_until
from starling.tools.bench.servers import REFERENCE, WAIT_TIMEOUT_S, Program, server_folder
from starling.tools.up.local import HOST
from starling.tools.up.ports import free_port
from starling.tools.up.processes import start_detached

_NAME = "mymaster"
_IGNORING_SIGXFSZ = ("sh", "-c", 'trap "" XFSZ; exec "$@"', "sh")
"""Makes a write beyond the file size limit fail, as on a full disk, instead of killing the process."""


@dataclass
class Machine:
    """A server and its Sentinel. The server's command and process come first."""

    folder: Path
    port: int
    sentinel_port: int
    commands: list[tuple[str, ...]] = field(default_factory=list)
    processes: list[subprocess.Popen[bytes]] = field(default_factory=list)

    def configure(self, program: Program, lines: Sequence[str], *flags: str) -> None:
        """Adds a process with a config file of its own, in which Sentinel saves role changes."""
        self.folder.mkdir(exist_ok=True)
        path = self.folder / f"{len(self.commands)}.conf"
        path.write_text("\n".join((f"bind {HOST}", *lines, "")))
        self.commands.append((*_IGNORING_SIGXFSZ, *program.command, str(path), *flags))

    def start(self) -> None:
        self.processes = [start_detached(each, self.folder, self.folder / "log") for each in self.commands]

    def kill(self) -> None:
        for process in self.processes:
            process.kill()

    def wait(self) -> None:
        for process in self.processes:
            process.wait()

    def primary_port(self) -> int:
        """Asks this machine's Sentinel for the primary. Returns 0 if it knows none."""
        with closing(Client((HOST, self.sentinel_port))) as sentinel:
            address = sentinel.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", _NAME)
        return int(address[1]) if address else 0


@contextmanager
def deployment(program: Program, timeout_ms: int, *, is_durable: bool) -> Iterator[list[Machine]]:
    """Yields three machines with AOFs, the primary's first, once they are ready for a failover."""
    first = free_port(9)
    with server_folder() as folder:
        machines = [Machine(folder / str(port), port, port + 3) for port in range(first, first + 3)]
        common = ["appendonly yes", f"appendfsync {'always' if is_durable else 'everysec'}"]
        common += ["repl-diskless-sync-delay 0", f"busy-reply-threshold {timeout_ms}"]
        try:
            for machine in machines:
                if program.name == REFERENCE:
                    machine.configure(program, [*common, *_redis_config(machine, first)])
                    machine.configure(program, _sentinel_config(machine, first, timeout_ms), "--sentinel")
                else:
                    acks = f"cluster-write-acks {int(is_durable)}"
                    machine.configure(program, [*common, acks, *_starling_config(machine, first, timeout_ms)])
                machine.start()
            wait_until("the replicas and Sentinels", lambda: _missing(machines), WAIT_TIMEOUT_S * 2)
            primary_port = machines[0].primary_port()
            yield sorted(machines, key=lambda each: each.port != primary_port)
        finally:
            for machine in machines:
                machine.kill()
                machine.wait()


def _redis_config(machine: Machine, first: int) -> list[str]:
    return [f"port {machine.port}", *([] if machine.port == first else [f"replicaof {HOST} {first}"])]


def _sentinel_config(machine: Machine, first: int, timeout_ms: int) -> list[str]:
    return [
        f"port {machine.sentinel_port}",
        f"sentinel monitor {_NAME} {HOST} {first} 2",
        f"sentinel down-after-milliseconds {_NAME} {timeout_ms}",
        # With the default, a split vote would cost six minutes.
        f"sentinel failover-timeout {_NAME} {timeout_ms}",
        # Sentinel would otherwise look for replicas only every ten seconds.
        *(f"sentinel known-replica {_NAME} {HOST} {first + index}" for index in (1, 2)),
    ]


def _starling_config(machine: Machine, first: int, timeout_ms: int) -> list[str]:
    return [
        f"port {machine.port + 6}",
        f"standalone-port {machine.port}",
        f"sentinel-port {machine.sentinel_port}",
        "cluster-enabled yes",
        "cluster-unsharded yes",
        f"cluster-seeds {' '.join(f'{HOST}:{first + 6 + index}' for index in range(3))}",
        f"cluster-node-timeout {timeout_ms}",
        "cluster-settle-ms 0",
    ]


def _missing(machines: Sequence[Machine]) -> str:
    try:
        for machine in machines:
            with closing(Client((HOST, machine.sentinel_port))) as sentinel:
                summary = str(info(sentinel, "sentinel").get("master0"))
            if "slaves=2,sentinels=3" not in summary:
                return f"the Sentinel at port {machine.sentinel_port} reports {summary}"
        with closing(Client((HOST, machines[0].primary_port()))) as primary:
            _, (_, saved) = primary.call_all([("SET", "before", "fault"), ("WAITAOF", 1, 2, 2000)])
    except AdminError as error:
        return str(error)
    return "" if saved == 2 else "a replica has no AOF yet"

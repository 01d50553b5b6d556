"""A cluster that runs on this machine already and may be harmed: each of its processes is known for sure."""

from __future__ import annotations

import shutil
import subprocess
import time
from contextlib import suppress
from pathlib import Path

import psutil

from starling.tools.admin import topology
from starling.tools.admin.client import Access, Address, AdminError, show
from starling.tools.live.processes import Process, process_of
from starling.tools.testing.event_log import Journal
from starling.tools.testing.node import Node
from starling.tools.testing.running import RunningCluster
from starling.tools.up.processes import environment

_POLL_S = 0.01


class FoundProcess:
    """A process that is no child of ours, with what Node needs of one."""

    returncode = None
    """Nobody but its parent is told."""

    def __init__(self, process: Process) -> None:
        self._process = process
        self.pid = process.pid

    def poll(self) -> int | None:
        """None as long as it runs."""
        is_there = self._process.is_running() and self._process.status() != psutil.STATUS_ZOMBIE
        return None if is_there else 0

    def wait(self) -> int:
        """Until it has ended. Its parent may take its time to hear of it, which is nothing to us."""
        while (code := self.poll()) is None:
            time.sleep(_POLL_S)
        return code

    def send_signal(self, sig: int) -> None:
        """Nothing is sent to another that has got its pid."""
        if self.poll() is None:
            self._process.send_signal(sig)


class FoundNode(Node):
    """Is started again as it was: with the same words, in the same folder."""

    def __init__(self, address: Address, process: Process, access: Access, journal: Journal) -> None:
        self.host, port = address
        folder = Path(process.cwd())
        super().__init__(folder, self.host, port, process.cmdline(), lambda *_: {}, access, journal)
        self._process = FoundProcess(process)

    def start(self) -> None:
        """Does not wait."""
        log = self._place.log if self._place.log.exists() else Path("/dev/null")
        with log.open("ab") as output:
            process = subprocess.Popen(
                self._command,
                cwd=self._place.folder,
                env=environment(),
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )
        process.returncode = 0  # It outlives us; else Popen would warn that it still runs.
        self._process = FoundProcess(Process(process.pid))
        if self._place.pidfile.exists():  # `starling down` reads it.
            self._place.pidfile.write_text(f"{process.pid}\n")


class FoundCluster(RunningCluster):
    """Its data are somebody's."""

    def undo_faults(self) -> None:
        """A dead primary is started only when it has been replaced, or can't be: with less on disk than it
        had in memory, it would have its replicas drop the rest."""
        for node in self.nodes:
            if node.is_paused:
                node.resume()  # Its vote may be needed.
            if node.loss and (node.is_running or not node.loss.had_replicas):
                node.loss = None
        with suppress(AdminError):
            self.wait_failover()
        super().undo_faults()


def find_cluster(where: Address, access: Access) -> RunningCluster:
    """Raises AdminError unless all of its nodes answer and are processes of this machine."""
    if access.tls is not None:
        raise AdminError("a running cluster that speaks TLS can't be harmed")
    found = topology.Cluster(where, access)
    try:
        if found.lost:
            raise AdminError(f"the cluster is not whole: {next(iter(found.lost.values()))}")
        cluster = FoundCluster(access)
        for member in sorted(found.members, key=lambda each: each.address):
            client = found.client(member)
            fields = client.text("INFO", "server").splitlines()
            pid = next((int(line[11:]) for line in fields if line.startswith("process_id:")), 0)
            process = process_of(client, pid)
            if process is None:
                raise AdminError(f"{show(member.address)} is no process of this machine that may be harmed")
            if not shutil.which(process.cmdline()[0]):
                raise AdminError(
                    f"{show(member.address)} does not tell how it was started, and could not be started "
                    "again: only Starling's nodes can be harmed"
                )
            cluster.nodes.append(FoundNode(member.address, process, access, cluster.journal))
    except psutil.Error as error:
        raise AdminError(f"{show(where)}: {error}") from error
    finally:
        found.close()
    return cluster

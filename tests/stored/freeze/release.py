"""Runs the nodes and subcommands of one commit, without this release's tools, which may refuse them."""

from __future__ import annotations

import io
import os
import signal
import subprocess
import sys
import tarfile
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Any

import psutil
from redis import Redis, RedisError

from starling.tools.lib.local.ports import free_port
from tests.stored.reading import HOST, connect, info
from tests.stored.samples import FOLDER, PORTS
from tests.support.waiting import until

_REPLACED = (
    ("certificates.py", "timedelta(days=365)", "timedelta(days=36500)"),
    ("certificates.py", "- timedelta(days=1)", "- timedelta(days=3650)"),
    ("survey.py", "socket.gethostname()", "'host'"),
)
"""A sample's certificates must be valid at any date, and it must not name the machine that wrote it."""


def check_out(commit: str, folder: Path) -> None:
    archive = subprocess.check_output(["git", "archive", commit], cwd=FOLDER.parents[1])
    with tarfile.open(fileobj=io.BytesIO(archive)) as packed:
        packed.extraction_filter = getattr(tarfile, "tar_filter", None)
        packed.extractall(folder)
    for name, old, new in _REPLACED:
        for path in folder.glob(f"tools/**/{name}"):
            path.write_text(path.read_text().replace(old, new))


def wait(what: str, holds: Any) -> Any:
    return until(what, holds, 40, pause_s=0.1, despite=RedisError)


class Release:
    """Writes one sample into `folder`. Each node's directory is named after its port."""

    def __init__(self, version: int, source: Path, folder: Path) -> None:
        self.version, self.folder, self.port = version, folder, free_port(PORTS)
        self.source, self.address = source, f"{HOST}:{self.port}"
        module = "starling.tools.cli" if (source / "starling").exists() else "tools.cli"
        self._command = [sys.executable, "-P", "-m", module]
        self._environment = os.environ | {"PYTHONPATH": str(source), "PYTHONDONTWRITEBYTECODE": ""}
        self._started: list[subprocess.Popen[bytes]] = []

    def run(self, *args: object) -> None:
        assert self.spawn(*args).wait() == 0, args

    def spawn(self, *args: object, folder: Path | None = None) -> subprocess.Popen[bytes]:
        folder = folder or self.folder
        with (folder / "node.log").open("ab") as log:
            command = [*self._command, *map(str, args)]
            self._started.append(subprocess.Popen(command, cwd=folder, env=self._environment, stdout=log))
        return self._started[-1]

    def up(self, *flags: object, **options: object) -> None:
        given = (f"--option={name.replace('_', '-')}={value}" for name, value in options.items())
        self.run("up", "--dir", ".", "--port", self.port, "--detach", *flags, *given)

    def dir_of(self, port: int) -> Path:
        return self.folder / str(port)

    def configure(self, ports: Iterable[int], *lines: str) -> None:
        for port in ports:
            self.dir_of(port).mkdir(exist_ok=True)
            with (self.dir_of(port) / "redis.conf").open("a") as file:
                file.writelines(f"{line}\n" for line in lines)

    def start(self, ports: Iterable[int], password: str | None = None) -> list[Redis]:
        """Starts nodes from their config files, and returns a client for each."""
        clients = []
        for port in ports:
            process = self.spawn(
                "node", "redis.conf", "--port", port, "--bind", HOST, folder=self.dir_of(port)
            )
            (self.dir_of(port) / "node.pid").write_text(str(process.pid))
            clients.append(connect(port, password))
        wait("the nodes", lambda: all(info(each, "persistence")["loading"] == "0" for each in clients))
        return clients

    def stop(self, ports: Iterable[int], how: signal.Signals = signal.SIGKILL) -> None:
        """Stops the nodes at one moment, so that none reacts to the end of another."""
        nodes = [psutil.Process(int((self.dir_of(port) / "node.pid").read_text())) for port in ports]
        for number in (signal.SIGSTOP, how, signal.SIGCONT):
            for node in nodes:
                with suppress(psutil.NoSuchProcess):
                    node.send_signal(number)
        wait("the exit", lambda: not any(map(_is_running, nodes)))

    def close(self) -> None:
        """Kills what a failure has left running."""
        for pidfile in self.folder.glob("*/node.pid"):
            with suppress(psutil.Error):
                if (node := psutil.Process(int(pidfile.read_text()))).cwd() == str(pidfile.parent):
                    node.kill()
        for process in self._started:
            process.kill()
            process.wait()


def _is_running(process: psutil.Process) -> bool:
    with suppress(psutil.NoSuchProcess):
        return process.status() != psutil.STATUS_ZOMBIE
    return False

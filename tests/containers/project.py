"""A Compose project made from docker-compose.yml, with its own name, image tag and ports."""

from __future__ import annotations

import json
import secrets
import socket
import sys
from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

from tests.containers import client
from tests.containers.base_images import REDIS_IMAGE, ROOT
from tests.containers.engine import Engine, run, wait_for

COMPOSE_FILE = ROOT / "docker-compose.yml"
NODES = tuple(f"node{number}" for number in range(1, 7))
PASSWORD = "s3cr3t with \"double\" and 'single' quotes, $HOME, `id` and \\n"

Place = Callable[..., list[str]]
"""Turns a client's command line into one that runs it in a certain place, such as Engine.on_host."""


def free_port_prefix() -> str:
    """Returns a value for STARLING_PORT_PREFIX whose six ports are free on this machine."""
    while True:
        prefix = str(2000 + secrets.randbelow(1000))
        with suppress(OSError), ExitStack() as sockets:
            for digit in range(len(NODES)):
                sockets.enter_context(socket.socket()).bind(("127.0.0.1", int(f"{prefix}{digit}")))
            return prefix


class Project:
    """Runs `docker compose` and clients for one project. Without `port_prefix` it uses the default ports."""

    file = COMPOSE_FILE

    def __init__(self, engine: Engine, password: str, port_prefix: str = "") -> None:
        self.engine = engine
        self.password = password
        self.name = self.image = f"starling-test-{secrets.token_hex(4)}"
        self.ports = {node: int(f"{port_prefix or 700}{digit}") for digit, node in enumerate(NODES)}
        self._env = {"STARLING_PASSWORD": password, "STARLING_IMAGE": self.image, "REDISCLI_AUTH": password}
        if port_prefix:
            self._env["STARLING_PORT_PREFIX"] = port_prefix

    def use_password(self, password: str) -> None:
        self.password = self._env["STARLING_PASSWORD"] = self._env["REDISCLI_AUTH"] = password

    def run(self, command: Sequence[str], **options: Any) -> str:
        """Runs a command with the project's variables."""
        return run(command, env=self._env, **options)

    def docker(self, *args: str | Path, **options: Any) -> str:
        return self.run(self.engine.docker(*args), **options)

    def compose(self, *args: str, files: Sequence[Path] = (), **options: Any) -> str:
        # The empty env file keeps the user's own .env out.
        common = [f"--project-name={self.name}", "--env-file=/dev/null", "--progress=plain"]
        common += [f"--file={file}" for file in files or [self.file]]
        return self.docker("compose", *common, *args, **options)

    def remove(self) -> None:
        """Removes the containers, the network, the volumes and the image tag."""
        self.compose("--profile=archive", "down", "--volumes", "--timeout=0", "--remove-orphans")
        self.docker("image", "rm", self.image, check=False)

    def start_nodes(self) -> None:
        """Starts the nodes without `admin`, which waits up to 5 s longer for the next health check."""
        self.compose("up", "--detach", *NODES)
        self.wait_until_healthy()

    def diagnosis(self) -> str:
        """Returns the end of the containers' logs."""
        return self.compose("logs", "--no-color", "--tail=40", check=False)

    def container(self, service: str) -> str:
        return f"{self.name}-{service}-1"

    def inspect(self, service: str) -> dict[str, Any]:
        return json.loads(self.docker("inspect", self.container(service)))[0]

    def exit_code(self, service: str) -> int:
        """Waits for the service's container to exit."""
        return int(self.docker("wait", self.container(service)))

    def in_container(self, program: str, *args: str) -> list[str]:
        """A Place: a new container on the project's network, which runs Python or redis-cli."""
        image, program = (self.image, "python") if program == sys.executable else (REDIS_IMAGE, program)
        options = ("--rm", "--interactive", f"--network={self.name}_flock", "--env=REDISCLI_AUTH")
        return self.engine.docker("run", *options, f"--entrypoint={program}", image, *args)

    def entry(self, place: Place, node: str = "node1") -> tuple[str, str]:
        """Returns the host and port under which clients in that place reach the node."""
        if place == self.in_container:
            return node, str(7000 + NODES.index(node))
        return "127.0.0.1", str(self.ports[node])

    def redis_py(self, place: Place, action: str, name: str, node: str = "node1") -> dict[str, Any]:
        """Runs client.py and returns its report."""
        command = place(sys.executable, "-", *self.entry(place, node), action, name)
        return json.loads(self.run(command, stdin=Path(client.__file__).read_text()))

    def write(self, name: str) -> None:
        """Writes keys to all shards, and waits until the replicas have them."""
        assert self.redis_py(self.engine.on_host, "set", name)["found"] == client.KEYS

    def count(self, name: str, node: str = "node1") -> int:
        """Returns how many of the keys from write() are there."""
        return self.redis_py(self.engine.on_host, "get", name, node)["found"]

    def cli(self, node: str, *commands: str) -> str:
        """Sends commands to a node's published port, and returns the replies or the connection error."""
        command = self.engine.on_host("redis-cli", "-p", str(self.ports[node]))
        return self.run(command, stdin="\n".join(commands) + "\n", check=False)

    def primary(self) -> str:
        """Returns a node that is a primary."""
        return next(node for node in NODES if self.cli(node, "ROLE").startswith("master"))

    def wait_until_healthy(self) -> None:
        """Waits until every node serves, knows the six published ports, and is in sync with its shard."""

        def is_healthy(node: str) -> bool:
            text = self.cli(node, "CLUSTER INFO", "CLUSTER NODES", "INFO replication")
            return (
                "cluster_state:ok" in text
                and ("state=online" in text or "master_link_status:up" in text)
                and all(f" 127.0.0.1:{port}@" in text for port in self.ports.values())
                and ",fail" not in text
            )

        wait_for("a healthy cluster", lambda: all(map(is_healthy, NODES)))


class UnshardedProject(Project):
    """A project made from docker-compose.unsharded.yml. `ports` has the published standalone ports."""

    file = ROOT / "docker-compose.unsharded.yml"

    def __init__(self, engine: Engine, password: str, port_prefix: str) -> None:
        super().__init__(engine, password, port_prefix)
        self.admin_port = self.ports["node1"]
        self.ports = {node: self.ports[node] + 3 for node in NODES[:3]}
        self._env |= {f"STARLING_PORT{node[-1]}": str(port) for node, port in self.ports.items()}
        self._env["STARLING_CLUSTER_SECRET"] = self.cluster_secret = secrets.token_hex(16)

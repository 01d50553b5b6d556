"""The Docker engine under the tests: the machine's own, or one that is started in a sandbox."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path

from tests.containers import base_images, sandbox
from tests.support.waiting import until

_PACKAGES = (
    *("docker.io", "docker-cli", "docker-buildx", "docker-compose"),
    *("iptables", "nftables", "procps", "redis-tools"),
    *("containernetworking-plugins", "etcd-server"),  # For Kubernetes, which uses Docker's containerd too.
)
_CONFINED_GID = 4242
_CONFINE = f"""
add table ip confined
add chain ip confined output {{ type filter hook output priority 0; }}
add rule ip confined output meta skgid {_CONFINED_GID} ip daddr != 127.0.0.0/8 reject
"""


def run(
    command: Sequence[str | Path], *, env: Mapping[str, str] = {}, stdin: str = "", check: bool = True
) -> str:
    """Runs a command and returns its standard output, or with `check=False` its error output too."""
    done = subprocess.run(command, input=stdin, env=environment(env), capture_output=True, text=True)
    assert not (check and done.returncode), f"{command} failed:\n{done.stdout[-3000:]}{done.stderr[-3000:]}"
    return (done.stdout if check else done.stdout + done.stderr).strip()


def environment(extra: Mapping[str, str]) -> dict[str, str]:
    """Returns the environment for a command, without variables that belong to the user's own cluster."""
    theirs = ("COMPOSE_", "STARLING_", "REDISCLI_")
    return {name: value for name, value in os.environ.items() if not name.startswith(theirs)} | dict(extra)


wait_for = partial(until, timeout_s=180, pause_s=0.25)
"""until() for containers, which start slowly and take a subprocess to poll."""


class Engine:
    """The machine's own engine. Each method returns a command line."""

    def docker(self, *args: str | Path) -> list[str]:
        return ["docker", *map(str, args)]

    def on_host(self, *command: str | Path) -> list[str]:
        """Runs one of the machine's programs where the engine publishes its ports."""
        return [*map(str, command)]


class SandboxEngine(Engine):
    """An engine in a sandbox."""

    def __init__(self, box: sandbox.Sandbox) -> None:
        self.sandbox = box

    def inside(self, *command: str | Path) -> list[str]:
        """Runs a program in the sandbox, without the variables that select another engine or builder."""
        unset = [f"--unset={name}" for name in os.environ if name.startswith(("DOCKER_", "BUILD", "TMPDIR"))]
        return self.sandbox.inside("env", *unset, *command)

    def docker(self, *args: str | Path) -> list[str]:
        return self.inside("docker", *args)

    def on_host(self, *command: str | Path) -> list[str]:
        return self.sandbox.on_network(*command)

    def on_desktop(self, *command: str | Path) -> list[str]:
        """Like on_host(), but container addresses are unreachable, as they are with Docker Desktop."""
        return self.on_host("setpriv", f"--regid={_CONFINED_GID}", "--clear-groups", *command)


def why_no_machine_engine() -> str:
    """Returns the reason why the machine's engine cannot be used, or "" if it can."""
    if not shutil.which("docker"):
        return "docker is not installed"
    endpoint = run(["docker", "context", "inspect", "--format", "{{.Endpoints.docker.Host}}"], check=False)
    if "unix://" not in endpoint:
        return f"docker does not use a local engine ({endpoint})"
    for command, reason in (("info", "no engine answers"), ("compose version", "Compose is not installed")):
        if subprocess.run(["docker", *command.split()], capture_output=True).returncode:
            return reason
    return ""


def why_no_sandbox_engine() -> str:
    """Returns the reason why no engine can be started in a sandbox, or "" if one can."""
    return sandbox.why_not() or ("" if shutil.which("micromamba") else "it needs micromamba")


def sandbox_root() -> Path:
    """Returns the root file system of a sandbox that can run Docker or Kubernetes."""
    return sandbox.root_with("docker", _PACKAGES)


@contextmanager
def sandbox_engine(shared: Sequence[Path], log: Path) -> Iterator[SandboxEngine]:
    """Starts an engine in a new sandbox that can read the `shared` folders, and gives it the base images."""
    with ThreadPoolExecutor(1) as pool:
        root = pool.submit(sandbox_root)
        ingredients = base_images.ingredients()
    with closing(sandbox.Sandbox(root.result(), [*shared, *ingredients])) as box, log.open("w") as output:
        engine = SandboxEngine(box)
        start = "setsid --fork dockerd --data-root /state/docker --exec-opt native.cgroupdriver=cgroupfs"
        subprocess.run(
            engine.inside(*start.split()), stdin=subprocess.DEVNULL, stdout=output, stderr=output, check=True
        )
        wait_for(
            f"dockerd (see {log})",
            lambda: subprocess.run(engine.docker("version"), capture_output=True).returncode == 0,
        )
        run(engine.inside("nft", "--file", "-"), stdin=_CONFINE)
        folders = (*ingredients, base_images.ROOT / "starling")
        run(engine.inside("bash", "-eo", "pipefail", "-c", base_images.INSTALL, "bash", *folders))
        yield engine

"""A real one-node Kubernetes in a sandbox, with kubelet, containerd, kube-proxy and CoreDNS."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

from tests.containers.base_images import ROOT
from tests.containers.cache import cached, conda
from tests.containers.engine import Engine, run, sandbox_root
from tests.containers.sandbox import Sandbox

REPOSITORY, TAG = "localhost/starling-kv", "test"
_PAUSE_IMAGE = "localhost/pause:test"
_SCRIPT = Path(__file__).with_suffix(".sh")
_PACKAGES = ("kubernetes-server=1.34", "kubernetes-client=1.34", "kubernetes-helm=4", "coredns")


def programs() -> Path:
    """Returns the cached folder whose bin/ has the Kubernetes daemons, kubectl, helm and CoreDNS."""
    return cached("kubernetes", conda, _PACKAGES)


def save_images(engine: Engine, file: Path) -> None:
    """Builds the Dockerfile, and saves it together with the image that holds a pod's namespaces."""
    image = f"{REPOSITORY}:{TAG}"
    run(engine.docker("build", "--tag", image, ROOT))
    pause = f'FROM {image}\nENTRYPOINT ["sleep", "infinity"]\n'
    run(engine.docker("build", "--tag", _PAUSE_IMAGE, "-"), stdin=pause)
    with file.open("wb") as output:
        subprocess.run(engine.docker("save", image, _PAUSE_IMAGE), stdout=output, check=True)
    run(engine.docker("image", "rm", _PAUSE_IMAGE, image))


class Kubernetes:
    """Runs kubectl and helm as the cluster's administrator."""

    def __init__(self, box: Sandbox) -> None:
        self._box = box
        self._path = f"PATH={programs()}/bin:/usr/sbin:/usr/bin"

    def inside(self, *command: str | Path) -> list[str]:
        """Returns the command line that runs a program on the node, without the user's own settings."""
        return self._box.inside("env", "--ignore-environment", self._path, "HOME=/root", *command)

    def kubectl(self, *args: str | Path, **options: Any) -> str:
        return run(self.inside("kubectl", *args), **options)

    def helm(self, *args: str | Path, **options: Any) -> str:
        return run(self.inside("helm", *args), **options)

    def get(self, *args: str) -> Any:
        return json.loads(self.kubectl("get", *args, "--output=json"))

    def load_images(self, file: Path) -> None:
        run(self.inside("ctr", "--namespace=k8s.io", "images", "import", file))


@contextmanager
def sandbox_kubernetes(shared: Sequence[Path]) -> Iterator[Kubernetes]:
    """Starts Kubernetes in a new sandbox that can read the `shared` folders."""
    folders = [ROOT, programs(), *shared]
    with closing(Sandbox(sandbox_root(), folders)) as box:
        kubernetes = Kubernetes(box)
        run(kubernetes.inside("bash", _SCRIPT, "/state/log"))
        yield kubernetes

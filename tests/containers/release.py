"""A release of the Helm chart, in a new namespace that enforces the restricted pod security profile."""

from __future__ import annotations

import base64
import json
import select
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cached_property
from pathlib import Path
from typing import Any

import yaml

from tests.containers import writer
from tests.containers.base_images import ROOT
from tests.containers.engine import run, wait_for
from tests.containers.kubernetes import REPOSITORY, TAG, Kubernetes

CHART = ROOT / "deploy/helm/starling"
NAME = "starling"
TIMEOUT_S = 420
WAIT = ("--wait", f"--timeout={TIMEOUT_S}s")

VALUES = {
    "image": {"repository": REPOSITORY, "tag": TAG, "pullPolicy": "Never"},
    "config": {"cluster-write-acks": 1, "cluster-write-acks-timeout-ms": 4000, "cluster-settle-ms": 1000},
    "resources": {"requests": {"cpu": "50m"}, "limits": {"memory": "1Gi"}},
    "readinessProbe": {"periodSeconds": 1},
}


class Release:
    """Runs helm and kubectl for one release."""

    def __init__(self, kubernetes: Kubernetes, namespace: str, *, unsharded: bool = False) -> None:
        self.kubernetes = kubernetes
        self._unsharded = unsharded
        self._scope = f"--namespace={namespace}"
        kubernetes.kubectl("create", "namespace", namespace)
        kubernetes.kubectl("label", "namespace", namespace, "pod-security.kubernetes.io/enforce=restricted")

    def kubectl(self, *args: str, **options: Any) -> str:
        return self.kubernetes.kubectl(self._scope, *args, **options)

    def helm(self, *args: str | Path, **options: Any) -> str:
        return self.kubernetes.helm(self._scope, *args, **options)

    def get(self, *args: str) -> Any:
        return self.kubernetes.get(self._scope, *args)

    def install(self, *args: str, chart: Path = CHART) -> str:
        """Installs the chart and returns Helm's output."""
        values = VALUES | (
            {"unsharded": True, "config": {"cluster-settle-ms": 1000}} if self._unsharded else {}
        )
        return self.helm("install", NAME, chart, "--values=-", *WAIT, *args, stdin=json.dumps(values))

    def upgrade(self, *settings: str) -> None:
        self.helm("upgrade", NAME, CHART, "--reuse-values", f"--set={','.join(settings)}", *WAIT)
        vars(self).pop("password", None)

    def create_secret(self, name: str, content: dict[str, str]) -> None:
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": content}
        self.kubectl("create", "--filename=-", stdin=json.dumps(secret))

    def pods(self) -> dict[str, str]:
        """Returns the uid of each node's pod by name, without pods that are being deleted."""
        pods = self.get("pods", "--selector=app.kubernetes.io/component=node")["items"]
        metadata = [pod["metadata"] for pod in pods]
        return {each["name"]: each["uid"] for each in metadata if "deletionTimestamp" not in each}

    def delete(self, *objects: str) -> None:
        """Deletes objects such as pod/starling-0, and waits until each is gone or has been created again.

        kubectl's own wait never ends if it misses the moment between a pod and its successor of the same
        name.
        """

        def uids() -> set[str]:
            query = ("--ignore-not-found", "--output=jsonpath={.metadata.uid}")
            return {self.kubectl("get", each, *query) for each in objects} - {""}

        before = uids()
        self.kubectl("delete", *objects, "--wait=false")
        wait_for(f"the deletion of {', '.join(objects)}", lambda: before.isdisjoint(uids()))

    def exec(self, *command: str, pod: str = f"{NAME}-0", **options: Any) -> str:
        return self.kubectl("exec", pod, "--", *command, **options)

    @cached_property
    def password(self) -> str:
        return base64.b64decode(self.get("secret", NAME)["data"]["password"]).decode()

    def cli(self, pod: str, *args: str | Path) -> str:
        """Runs redis-cli against a pod, and returns the reply or the connection error."""
        # For some seconds after a restart, the pod's name still resolves to its old address.
        address = self.kubectl("get", "pod", pod, "--ignore-not-found", "--output=jsonpath={.status.podIP}")
        if not address:
            return f"{pod} has no address"
        command = (
            "timeout",
            "10",
            "redis-cli",
            "-h",
            address,
            "-p",
            "7000" if self._unsharded else "6379",
            *args,
        )
        return run(self.kubernetes.inside(f"REDISCLI_AUTH={self.password}", *command), check=False)

    def shards(self) -> list[list[str]]:
        """Returns the pods of each shard that owns slots, with the primary first and without failed nodes."""
        rows = [line.split() for line in self.cli(f"{NAME}-0", "CLUSTER", "NODES").splitlines()]
        live = [row for row in rows if len(row) >= 8 and "fail" not in row[2].split(",")]
        pods = {row[0]: row[1].partition(",")[2].partition(".")[0] for row in live}
        owners = [row[0] for row in live if len(row) > 8]
        return [[pods[owner], *(pods[row[0]] for row in live if row[3] == owner)] for owner in owners]

    @contextmanager
    def writing(self) -> Iterator[Callable[..., dict[str, Any]]]:
        """Runs writer.py in a pod. Yields a function that returns the writer's next report, and can give it
        a new password.
        """
        defaults = yaml.safe_load((CHART / "values.yaml").read_text())
        container = {
            "name": "writer",
            "image": f"{REPOSITORY}:{TAG}",
            "command": ["sleep", "infinity"],
            "env": [
                {"name": "REDISCLI_AUTH", "valueFrom": {"secretKeyRef": {"name": NAME, "key": "password"}}}
            ],
            "securityContext": defaults["securityContext"],
        }
        spec = {"containers": [container], "securityContext": defaults["podSecurityContext"]}
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "writer"}, "spec": spec}
        self.kubectl("create", "--filename=-", stdin=json.dumps(pod))
        self.kubectl("wait", "--for=condition=Ready", "pod/writer", f"--timeout={TIMEOUT_S}s")
        client_class = "Redis" if self._unsharded else "RedisCluster"
        python = ("python", "-c", Path(writer.__file__).read_text(), NAME, "6379", client_class)
        command = self.kubernetes.inside("kubectl", self._scope, "exec", "--stdin", "writer", "--", *python)
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:

            def report(password: str = "") -> dict[str, Any]:
                print(password, file=process.stdin, flush=True)
                assert select.select([process.stdout], [], [], TIMEOUT_S)[0], "writes keep failing"
                return json.loads(process.stdout.readline())

            try:
                yield report
            finally:
                self.kubectl("delete", "pod", "writer", "--grace-period=1", "--wait=false")

    def diagnosis(self) -> str:
        """Returns the state of the pods and the end of their logs."""
        pods = self.kubectl("get", "pods,pvc,jobs", "--output=wide")
        options = ("--selector=app.kubernetes.io/name=starling", "--prefix", "--tail=40", "--ignore-errors")
        return "\n".join([pods, self.kubectl("logs", *options, check=False)])

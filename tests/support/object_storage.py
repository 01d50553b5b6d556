"""A real S3-compatible server for tests: SeaweedFS, which `make peers` installs. It listens on loopback only.

A conftest.py imports the fixtures `object_storage` and `seaweedfs`, and its tests ask for the first.
"""

from __future__ import annotations

import json
import os
import secrets
import shutil
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from http.client import HTTPConnection
from pathlib import Path
from typing import Self

import pytest
from obstore.exceptions import BaseError
from obstore.store import S3Store

from starling.tools.lib.local.ports import free_port
from tests.support.peers import installed_program
from tests.support.waiting import until

HOST = "127.0.0.1"
BUCKET = "starling"
_PARTS = ("master", "volume", "filer", "s3")


class ObjectStorage:
    """The objects and the address survive stop() and start(). `environment` has the AWS_* variables."""

    def __init__(self, folder: Path) -> None:
        self._program, self._folder = installed_program("seaweedfs", "weed"), folder
        ports: set[int] = set()
        while len(ports) < 2 * len(_PARTS):
            ports.add(free_port())
        self._ports = {f"{part}.{kind}": ports.pop() for part in _PARTS for kind in ("port", "port.grpc")}
        self.url = f"s3://{BUCKET}/test"
        self.environment = {
            "AWS_ACCESS_KEY_ID": "tester",
            "AWS_SECRET_ACCESS_KEY": secrets.token_hex(16),
            "AWS_ENDPOINT_URL": f"http://{HOST}:{self._ports['s3.port']}",
            "AWS_ALLOW_HTTP": "true",
            "AWS_REGION": "us-east-1",
        }
        login = {"accessKey": "tester", "secretKey": self.environment["AWS_SECRET_ACCESS_KEY"]}
        identity = {"name": "tester", "credentials": [login], "actions": ["Admin", "Read", "Write", "List"]}
        folder.mkdir(parents=True, exist_ok=True)
        (folder / "s3.json").write_text(json.dumps({"identities": [identity]}))
        self.start()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def start(self) -> None:
        """Returns once the server stores objects, which takes about 20 s."""
        # With its old Raft state, the master takes 20 s to elect itself.
        shutil.rmtree(self._folder / f"m{self._ports['master.port']}", ignore_errors=True)
        options = self._ports | {
            "dir": ".",
            "ip": HOST,
            "ip.bind": HOST,
            "s3.ip.bind": HOST,
            "s3.config": "s3.json",
            "s3.port.iceberg": 0,
            "master.telemetry": "false",
            "master.volumeSizeLimitMB": 1024,
            "master.electionTimeout": "1s",
            "volume.max": 100,
            "volume.minFreeSpace": 0,
        }
        command = [self._program, "server", "-s3", *(f"-{name}={value}" for name, value in options.items())]
        environment = {name: value for name, value in os.environ.items() if not name.startswith("AWS_")}
        with (self._folder / "weed.log").open("ab") as log:
            self.process = subprocess.Popen(
                command, cwd=self._folder, env=environment, stdout=log, stderr=log
            )
        try:
            until("SeaweedFS to start", self._stores, 120, pause_s=0.1, despite=(OSError, BaseError))
        except BaseException:
            self.stop()
            raise

    def stop(self) -> None:
        """Kills the server, as an outage would."""
        self.process.kill()
        self.process.wait()
        for port in self._ports.values():  # It always makes its Unix sockets in /tmp.
            for path in Path("/tmp").glob(f"seaweedfs-*-{port}.sock"):
                path.unlink(missing_ok=True)

    def restart(self) -> None:
        self.stop()
        self.start()

    @contextmanager
    def frozen(self) -> Iterator[None]:
        """An outage in which requests hang. Unlike a restart, it ends at once."""
        self.process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.process.send_signal(signal.SIGCONT)

    def _stores(self) -> bool:
        assert self.process.poll() is None, (self._folder / "weed.log").read_text()[-3000:]
        filer = HTTPConnection(HOST, self._ports["filer.port"], timeout=10)
        try:
            filer.request("POST", f"/buckets/{BUCKET}/")  # A bucket is a folder there.
            filer.getresponse().read()
        finally:
            filer.close()
        config = {name.lower(): value for name, value in self.environment.items() if "HTTP" not in name}
        options = {"allow_http": True, "timeout": "2s"}
        store = S3Store(BUCKET, config=config, client_options=options, retry_config={"max_retries": 0})
        for _ in range(
            3
        ):  # Once the first upload has made volumes, the master stalls the next for its warm-up.
            store.put("ready", b"yes")
        return store.get("ready").bytes() == b"yes"


@pytest.fixture(scope="module")
def seaweedfs(tmp_path_factory) -> Iterator[ObjectStorage]:
    with ObjectStorage(tmp_path_factory.mktemp("seaweedfs")) as server:
        yield server


@pytest.fixture
def object_storage(seaweedfs, monkeypatch) -> ObjectStorage:
    """A running server with an unused `url`. This process and its children have only its AWS_* variables."""
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        monkeypatch.delenv(name)
    for name, value in seaweedfs.environment.items():
        monkeypatch.setenv(name, value)
    if seaweedfs.process.poll() is not None:
        seaweedfs.start()
    seaweedfs.url = f"s3://{BUCKET}/{secrets.token_hex(4)}"
    return seaweedfs

"""A copy of a cluster's sample, on free ports."""

from __future__ import annotations

from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
from redis import Redis, RedisError

from starling.tools.cli import main
from starling.tools.lib.local.cluster import LocalCluster
from starling.tools.lib.local.layout import Layout, read_layout
from starling.tools.lib.local.node_dir import running_nodes
from starling.tools.lib.local.ports import free_port
from tests.e2e.cluster import RunningCluster
from tests.e2e.managed import TIMEOUT_S
from tests.stored import reading
from tests.stored.samples import PORTS, move_ports, unpack, versions
from tests.support.waiting import until


def each_version(sample: str) -> pytest.MarkDecorator:
    return pytest.mark.parametrize("version", versions(sample))


def each_sample(*names: str) -> pytest.MarkDecorator:
    cases = [(version, name) for name in names for version in versions(name)]
    return pytest.mark.parametrize(("version", "sample"), cases)


def read_data(*primaries: Redis) -> dict[str, Any]:
    """Waits out the errors of a node that builds its indexes or has no read lease yet."""

    def is_indexing() -> bool:
        return any(reading.info(each, "modules")["search_indexes_building"] != "0" for each in primaries)

    return until("reads", lambda: not is_indexing() and reading.data(*primaries), despite=RedisError)


class OpenedCluster(RunningCluster):
    """No node runs at first. `record` is the sample's, and `recorded` has its nodes by their new ports."""

    def __init__(self, folder: Path, version: int, sample: str) -> None:
        self.record, port = unpack(version, sample, folder), free_port(PORTS)
        move_ports(folder, self.record["port"], port)
        self.recorded = dict(enumerate(self.record.get("nodes", ()), port))
        self._password, self._connections = self.record.get("password"), ExitStack()
        layout = read_layout(folder) or Layout(port, len([*folder.glob("*/nodes.conf")]), 0, {})
        self.local = LocalCluster(folder, layout, login=(self._password,) if self._password else ())

    def stop(self) -> None:
        self._connections.close()
        self.local.close()
        for node_dir in running_nodes(self.local.folder):
            self.signal(node_dir.port, 9)
        until("the nodes to exit", lambda: not running_nodes(self.local.folder))
        for log in self.local.folder.glob("*/node.log"):
            assert "Unhandled error" not in (text := log.read_text()) and "Wrong AOF checksum" not in text, (
                text
            )

    def raw(self, port: int) -> Redis:
        """Returns a new connection of the kind that the functions of reading.py take."""
        tls = self.local.folder / "tls" if self.local.tls else None
        return self._connections.enter_context(reading.connect(port, self._password, tls))

    def up(self) -> None:
        assert main(["up", "--dir", str(self.local.folder), "--detach"]) == 0
        self.wait_until_ok(TIMEOUT_S)

    def down(self) -> None:
        assert main(["down", "--dir", str(self.local.folder)]) == 0
        self.local.close()

    def start_all(self) -> None:
        """Starts the nodes that do not run, as a service manager would."""
        stopped = [each for each in self.local.node_dirs if not each.pid()]
        for node_dir in stopped:
            self.local.start(node_dir)
        for node_dir in stopped:
            self.local.wait_until_serving(node_dir)

    def owners(self) -> list[Redis]:
        return reading.primaries(map(self.raw, self.running_ports()))

    def data(self) -> dict[str, Any]:
        return read_data(*self.owners())

    def recorded_primaries(self) -> list[int]:
        return [port for port, node in self.recorded.items() if self.record["members"][node["id"]][1]]

    def assert_nodes_as_recorded(self) -> None:
        """Compares the running nodes' ids, users, directives and autopilot settings."""
        for port in self.running_ports():
            client, node = self.raw(port), self.recorded[port]
            assert self.myself(port).id == node["id"]
            assert_settings(client, node["settings"])
            assert node["autopilot"] in (None, reading.autopilot(client))

    def assert_writes(self) -> None:
        """Each shard accepts a write, and its replicas get it."""
        with self.redis(password=self._password) as client:
            for key in "abc":
                until("a write", lambda key=key: client.set(f"{{{key}}}probe", 1), despite=RedisError)
                assert client.delete(f"{{{key}}}probe") == 1
        self.wait_until_ok(TIMEOUT_S)


def assert_settings(client: Redis, expected: dict[str, Any]) -> None:
    """What the sample's release did not have, such as users, is empty in its record."""
    found = reading.users_and_directives(client)
    wanted = {name: value or found[name] for name, value in expected.items()}
    if "sanitize-payload" not in "".join(wanted["users"]):  # Such a release also reorders the rules.
        for each in (found, wanted):
            each["users"] = [set(line.split()) - {"sanitize-payload"} for line in each["users"]]
    assert found == wanted

"""Quick checks of docker-compose.yml and the Dockerfile. `make test-containers` runs them for real."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest
import yaml

from tests.support.archive_service import assert_outlives_a_failure

ROOT = Path(__file__).parents[2]
SERVICES = yaml.safe_load((ROOT / "docker-compose.yml").read_text())["services"]


def test_nodes_keep_their_names_ports_and_volumes_and_are_published_to_this_machine_only():
    addresses = []
    for index in range(6):
        name, port, published = f"node{index + 1}", 7000 + index, f"${{STARLING_PORT_PREFIX:-700}}{index}"
        assert SERVICES[name]["command"] == f"{name} {port} {published}"
        assert SERVICES[name]["ports"] == [f"${{STARLING_PUBLISH_IP:-127.0.0.1}}:{published}:6379"]
        assert SERVICES[name]["volumes"] == [f"data{index + 1}:/data"]
        addresses.append(f"{name}:{port}")
    assert f'--cluster-seeds "{" ".join(addresses[:3])}"' in SERVICES["node1"]["entrypoint"][-1]


def test_every_service_requires_a_password():
    for name in SERVICES.keys() - {"archive"}:
        assert SERVICES[name]["environment"]["REDISCLI_AUTH"].startswith("${STARLING_PASSWORD:?")
    assert SERVICES["archive"]["environment"]["REDISCLI_AUTH"].endswith(":-${STARLING_PASSWORD}}")
    assert "protected-mode" not in (ROOT / "Dockerfile").read_text()


def test_only_the_archiver_needs_a_profile():
    profiles = {name: service["profiles"] for name, service in SERVICES.items() if "profiles" in service}
    assert profiles == {"archive": ["archive"]}


def test_the_build_context_has_everything_that_the_dockerfile_copies():
    allowed = (ROOT / ".dockerignore").read_text().split()
    copies = [
        line.split() for line in (ROOT / "Dockerfile").read_text().splitlines() if line.startswith("COPY ")
    ]
    sources = [name for args in copies for name in args[1:-1]]
    assert "setup.py" in sources
    assert [name for name in sources if f"!{name}" not in allowed or not (ROOT / name).exists()] == []


def test_the_unsharded_file_has_the_same_hardening_and_health_check():
    services = yaml.safe_load((ROOT / "docker-compose.unsharded.yml").read_text())["services"]
    for name, service in services.items():
        model = SERVICES.get(name) or SERVICES["node6"] | {"volumes": [f"data{name[-1]}:/data"]}
        for key in model.keys() - {"networks", "entrypoint", "command", "ports", "depends_on"}:
            assert service[key] == model[key], (name, key)
        assert all(each.startswith("${STARLING_PUBLISH_IP:-127.0.0.1}:") for each in service.get("ports", ()))


def test_the_unsharded_file_has_six_further_nodes_that_scale_can_drain():
    found = yaml.safe_load((ROOT / "docker-compose.unsharded.yml").read_text())
    further = {name: each for name, each in found["services"].items() if each.get("profiles") == ["grow"]}
    assert [*further] == [f"node{number}" for number in range(4, 10)]
    for ordinal, (name, service) in enumerate(further.items(), 3):
        published = f"${{STARLING_PORT_PREFIX:-700}}{ordinal}"
        assert service["command"] == f"{name} {published} --cluster-ordinal {ordinal}"
        assert service["ports"][0].endswith(f":{published}:7001")
        assert f"data{ordinal + 1}" in found["volumes"]


def test_the_one_address_file_only_adds_the_standalone_port():
    services = yaml.safe_load((ROOT / "docker-compose.one-address.yml").read_text())["services"]
    assert services.keys() == SERVICES.keys() - {"admin", "archive"}
    for name, service in services.items():
        assert service["command"] == SERVICES[name]["command"] + " --standalone-port 6380"
        assert all(each.startswith("${STARLING_PUBLISH_IP:-127.0.0.1}:") for each in service.get("ports", ()))


@pytest.mark.slow
@pytest.mark.parametrize("file", ["docker-compose.yml", "docker-compose.unsharded.yml"])
def test_the_archive_service_outlives_its_archiver_and_keeps_the_files_of_a_restore(tmp_path, file):
    def local(text):
        text = text.replace("${STARLING_ARCHIVE_OPTIONS:-}", "").replace("$$", "$")
        return text.replace("/data/tmp", "$TMPDIR").replace(" /tmp", f" {tmp_path}")

    service = yaml.safe_load((ROOT / file).read_text())["services"]["archive"]
    (restoring := tmp_path / "tmp/starling-restore").mkdir(parents=True)
    check = ["sh", "-c", local(service["healthcheck"]["test"][1])]
    assert subprocess.call(check) == 0
    variables = {"ARCHIVE": "/data/archive", "TMPDIR": str(restoring.parent)}
    started = assert_outlives_a_failure([*map(local, service["entrypoint"])], tmp_path, **variables)
    assert started.endswith(":7000 /data/archive")
    assert restoring.exists()
    assert subprocess.call(check) == 1

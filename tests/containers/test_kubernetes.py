"""Installs the Helm chart on a real Kubernetes and operates it under a writer, as docs/kubernetes.md
describes.

Most tests share one release, and each leaves it with three shards.
"""

from __future__ import annotations

import json
import os
import re
import subprocess
from contextlib import contextmanager
from datetime import UTC, datetime
from itertools import chain

import pytest

from starling.tools.lib.local.certificates import CertificateAuthority
from tests.containers.engine import run, wait_for
from tests.containers.kubernetes import REPOSITORY, TAG
from tests.containers.release import CHART, NAME, TIMEOUT_S, WAIT, Release
from tests.containers.upgrade import unpack_latest
from tests.stored.samples import unpack

pytestmark = [pytest.mark.timeout(1800), pytest.mark.xdist_group("kubernetes")]

MAXMEMORY = str(((1024 - 96) << 20) // 10 * 3)

long = pytest.mark.skipif(
    os.environ.get("STARLING_KUBERNETES_ALL") != "1", reason="set STARLING_KUBERNETES_ALL=1 to run it"
)


@pytest.fixture(scope="module")
def installed(kubernetes):
    release = Release(kubernetes, "shop")
    try:
        release.notes = release.install()
        release.first_shards = release.shards()
    except AssertionError:
        print(release.diagnosis())
        raise
    return release


@pytest.fixture(scope="module")
def report(installed):
    with installed.writing() as next_report:
        next_report()
        yield next_report


@pytest.fixture
def release(installed, report):
    """The shared release, under a writer."""
    return installed


def has_shape(release, shards):
    """Returns whether each of these many shards has two of the lowest pods."""
    found = release.shards()
    expected = sorted(f"{NAME}-{ordinal}" for ordinal in range(2 * shards))
    return [len(pods) for pods in found] == [2] * shards and sorted(chain(*found)) == expected


def wait_until_recovered(release):
    """Waits for a cluster of six ready pods that has forgotten all other nodes."""
    release.kubectl("rollout", "status", f"statefulset/{NAME}", f"--timeout={TIMEOUT_S}s")
    wait_for(
        "three complete shards",
        lambda: (
            has_shape(release, 3) and "cluster_known_nodes:6" in release.cli(f"{NAME}-0", "CLUSTER", "INFO")
        ),
    )


def assert_nothing_is_lost(report):
    result = report()
    print(result)
    assert result["lost"] == []


def test_install_returns_a_complete_cluster_and_its_notes_work(release, report):
    assert [len(pods) for pods in release.first_shards] == [2, 2, 2]
    commands = [line for line in release.notes.splitlines() if line.startswith("  kubectl ")]
    password, status = (run(release.kubernetes.inside("sh", "-c", command)) for command in commands)
    assert password == release.password
    assert "stable" in status
    assert "availability_zone:zone-a" in release.cli(f"{NAME}-0", "INFO", "server")
    assert_nothing_is_lost(report)


def test_pods_are_restricted_and_secrets_are_on_no_command_line(release):
    assert "violates PodSecurity" in release.kubectl("run", "privileged", "--image=none", check=False)
    assert "No such file" in release.exec("ls", "/var/run/secrets/kubernetes.io", check=False)
    assert "NOAUTH" in release.exec(
        "bash", "-c", "exec 3<>/dev/tcp/localhost/6379; echo PING >&3; head -n 1 <&3"
    )
    secret = release.cli(f"{NAME}-0", "CONFIG", "GET", "cluster-secret").split()[1]
    assert len(secret) == len(release.password) == 40
    visible = run(release.kubernetes.inside("ps", "-eww", "-o", "args")) + str(release.get("pods,configmaps"))
    assert "starling" in visible
    assert release.password not in visible
    assert secret not in visible


def accepted(release, *passwords):
    """Returns those of the passwords that the pods accept, and checks that the pods agree."""
    (found,) = {
        tuple(each for each in passwords if release.cli(pod, "AUTH", each).startswith("OK"))
        for pod in release.pods()
    }
    return found


@contextmanager
def undisturbed(release, report):
    """Checks that a block restarts no pod, reconnects no replica and fails no write."""

    def counts():
        stats = [re.findall(r"sync_\w+:\d+", release.cli(pod, "INFO", "stats")) for pod in release.pods()]
        assert all(stats)
        return release.pods(), stats, report()["failed"]

    report()
    before = counts()
    yield
    assert counts() == before


def rotate_password(release, report):
    old, new = release.password, "the-new-password"
    with undisturbed(release, report):
        release.upgrade(f"auth.password={new}", f"auth.secondPassword={old}")
        assert (release.password, accepted(release, old, new)) == (new, (old, new))
        report(new)
        release.upgrade("auth.secondPassword=")
        assert accepted(release, old, new) == (new,)


def test_a_password_rotation_disturbs_nothing(release, report):
    rotate_password(release, report)
    assert release.password not in release.diagnosis() + str(release.get("pods,configmaps,events"))
    # Any change to a pod makes the kubelet refresh its files, which otherwise takes a minute.
    release.kubectl("annotate", "pod", f"{NAME}-0", "refresh=now")
    wait_for(
        "the file", lambda: "stable" in release.exec("starling", "status", "localhost:6379", check=False)
    )


@long
@pytest.mark.release
def test_restarts_keep_both_passwords_and_a_rollback_restores_the_old_one(release, report):
    old, new = release.password, "a-regretted-password"
    release.upgrade(f"auth.password={new}", f"auth.secondPassword={old}")
    first, second, _ = (pods[1] for pods in release.shards())
    release.delete(f"pod/{first}", f"pvc/data-{second}", f"pod/{second}")
    wait_until_recovered(release)
    assert accepted(release, old, new) == (old, new)
    release.helm("rollback", NAME, *WAIT)
    release.password = old
    assert accepted(release, old, new) == (old,)
    assert_nothing_is_lost(report)


@pytest.mark.release
def test_scaling_to_five_shards_and_back_restarts_no_pod(release, report):
    pods, secret = release.pods(), release.get("secret", NAME)["data"]
    release.upgrade("shards=5")
    assert has_shape(release, 5)
    assert_nothing_is_lost(report)
    release.upgrade("shards=3")
    assert has_shape(release, 3)
    assert_nothing_is_lost(report)
    assert (release.pods(), release.get("secret", NAME)["data"]) == (pods, secret)
    wait_until_recovered(release)


@long
@pytest.mark.release
def test_rollbacks_reshape_and_reuse_the_volumes_of_removed_pods(release, report):
    release.upgrade("shards=4")
    for shards in (3, 4, 3):
        release.helm("rollback", NAME, *WAIT)
        assert has_shape(release, shards)
        assert_nothing_is_lost(report)
    wait_until_recovered(release)


def break_lower_pod(release):
    """Keeps the lower pod of a shard from running until it is deleted. Returns both of the shard's pods."""
    broken, survivor = sorted(next(pods for pods in release.shards() if f"{NAME}-0" not in pods))
    release.kubectl("set", "image", f"pod/{broken}", "node=localhost/missing:test")
    wait_for("the failure", lambda: [survivor] in release.shards())
    return broken, survivor


def setting(release, directive):
    """Returns the values that the pods have for a directive."""
    return {release.cli(pod, "CONFIG", "GET", directive).split()[1] for pod in release.pods()}


def test_a_rolling_upgrade_spares_a_last_copy_and_after_the_repair_replaces_every_pod(release, report):
    pods, shards = release.pods(), release.shards()
    # The edited value has to replace this earlier one.
    assert release.cli(f"{NAME}-0", "CLUSTER", "SHARED", "CONFIG", "SET", "slowlog-max-len", "66") == "OK"
    broken, survivor = break_lower_pod(release)
    with pytest.raises(AssertionError, match=f"last live copy of a shard: {survivor}"):
        release.upgrade("config.slowlog-max-len=77", "checkJob.timeoutSeconds=1")
    release.upgrade("config.slowlog-max-len=77", "updateStrategy=OnDelete")
    assert release.pods() == pods
    release.delete(f"pod/{broken}")
    wait_for("the repair", lambda: release.cli(broken, "CONFIG", "GET", "slowlog-max-len").endswith("\n77"))
    release.exec("starling", "status", "localhost:6379", "--wait")
    release.upgrade("updateStrategy=RollingUpdate")
    assert not release.pods().items() & pods.items()
    assert setting(release, "slowlog-max-len") == {"77"}
    assert setting(release, "maxmemory") == {MAXMEMORY}
    assert sorted(map(sorted, release.shards())) == sorted(map(sorted, shards))
    assert_nothing_is_lost(report)


def test_a_primary_that_is_deleted_with_its_volume_is_replaced(release, report):
    # Pod 0 is the first seed, which must not found a second cluster.
    victim = f"{NAME}-0"

    def is_promoted():
        release.exec("starling", "failover", "localhost:6379", pod=victim, check=False)
        return release.cli(victim, "ROLE").startswith("master")

    wait_for("the failover", is_promoted)
    old_id = release.cli(victim, "CLUSTER", "MYID")
    release.delete(f"pvc/data-{victim}", f"pod/{victim}")
    wait_until_recovered(release)
    assert old_id not in release.cli(victim, "CLUSTER", "NODES")
    assert_nothing_is_lost(report)


def test_all_pods_are_deleted_at_once_and_return_at_new_addresses(release, report):
    pods = release.pods()
    release.delete(*(f"pod/{name}" for name in pods))
    wait_until_recovered(release)
    assert not release.pods().items() & pods.items()
    assert_nothing_is_lost(report)


@pytest.fixture
def unsharded(kubernetes, request):
    """An unsharded release that is not installed yet. The parameter is its namespace."""
    release = Release(kubernetes, request.param, unsharded=True)
    yield release
    release.kubectl("delete", f"statefulset/{NAME}", "--ignore-not-found", "--wait=false")


FIND_PRIMARY = f"""
import os, redis
sentinel = redis.Sentinel([({NAME!r}, 26379)])
primary = sentinel.master_for("mymaster", password=os.environ["REDISCLI_AUTH"])
print(primary.config_get("cluster-ordinal")["cluster-ordinal"])
"""


@pytest.mark.parametrize(
    ("unsharded", "has_volumes"),
    [("plain", True), pytest.param("plain-diskless", False, marks=[long, pytest.mark.release])],
    indirect=["unsharded"],
)
def test_unsharded_loses_no_write_of_a_plain_client(unsharded, has_volumes):
    release = unsharded
    notes = release.install(f"--set=persistence.enabled={has_volumes}".lower())
    status = next(line for line in notes.splitlines() if "starling status" in line)
    assert "1 primary with 2 replicas" in run(release.kubernetes.inside("sh", "-c", status))
    assert len(release.pods()) == 3
    with release.writing() as report:
        assert_nothing_is_lost(report)
        victim = f"{NAME}-{release.exec('python', '-c', FIND_PRIMARY)}"
        assert release.cli(victim, "ROLE").startswith("master")
        old_id = release.cli(victim, "CLUSTER", "MYID")
        release.delete(*[f"pvc/data-{victim}"] * has_volumes, f"pod/{victim}")

        def is_replaced():
            text = release.cli(victim, "CLUSTER", "INFO") + release.cli(victim, "CLUSTER", "NODES")
            return "cluster_voters_reachable:3" in text and old_id not in text

        wait_for("three voters", is_replaced)
        assert_nothing_is_lost(report)
        if not has_volumes:
            rotate_password(release, report)

        pods = release.pods()
        release.upgrade("config.slowlog-max-len=77")
        assert not release.pods().items() & pods.items()
        assert setting(release, "slowlog-max-len") == {"77"}
        assert_nothing_is_lost(report)


@long
@pytest.mark.release
@pytest.mark.parametrize("unsharded", ["growing"], indirect=True)
def test_unsharded_grows_and_shrinks_in_place(unsharded):
    release = unsharded
    release.install()
    pods = release.pods()
    with release.writing() as report:
        for values, count, spread in (("shards=2,spread=1", 6, "1"), ("shards=1", 3, "none")):
            release.upgrade(values)
            wait_for(f"{count} pods", lambda: len(release.pods()) == count)  # noqa: B023
            field = f"cluster_spread_databases:{spread}"
            wait_for(field, lambda: field in release.cli(f"{NAME}-0", "CLUSTER", "INFO"))  # noqa: B023
            assert pods.items() <= release.pods().items()
            assert_nothing_is_lost(report)


@long
@pytest.mark.release
def test_without_volumes_a_rolling_upgrade_keeps_the_data(kubernetes):
    release = Release(kubernetes, "diskless")
    try:
        release.install("--set=persistence.enabled=false")
        with release.writing() as report:
            report()
            release.upgrade("config.slowlog-max-len=77")
            wait_until_recovered(release)
            assert_nothing_is_lost(report)
    finally:
        print(release.diagnosis())
        release.helm("uninstall", NAME)


@long
@pytest.mark.release
def test_a_release_of_the_first_chart_upgrades_and_recovers_from_a_bad_directive(kubernetes, images):
    unpack(3, "chart", images / "first")  # The sandbox can read this folder.
    release = Release(kubernetes, "earlier")
    try:
        release.install(chart=images / "first/starling")
        pods = release.pods()
        release.upgrade("shards=3")
        assert release.pods() == pods
        with release.writing() as report:
            report()
            with pytest.raises(AssertionError, match="UPGRADE FAILED"):
                release.helm("upgrade", NAME, CHART, "--reuse-values", "--set=config.bad=1", "--timeout=40s")
            wait_for("the stalled rollout", lambda: min(map(len, release.shards())) == 1)
            release.upgrade("config.bad=null", "config.slowlog-max-len=77")
            assert (setting(release, "slowlog-max-len"), setting(release, "maxmemory")) == ({"77"}, {"0"})
            assert_nothing_is_lost(report)
    finally:
        print(release.diagnosis())
        release.helm("uninstall", NAME)


@long
@pytest.mark.release
def test_with_tls_a_client_verifies_the_host_names_and_scaling_works(kubernetes, tmp_path):
    release = Release(kubernetes, "tls")
    ca = CertificateAuthority(tmp_path, datetime.now(UTC))
    host = f"{NAME}.tls.svc.cluster.local"
    identity = ca.issue("node", (host, f"*.{NAME}-nodes.tls.svc.cluster.local"))
    files = {"ca.crt": ca.file, "tls.crt": identity.certificate, "tls.key": identity.key}
    release.create_secret("certificate", {key: file.read_text() for key, file in files.items()})
    release.create_secret("mine", {"password": "two words $HOME", "cluster-secret": "0123456789abcdef"})
    client = f"""
import redis
cluster = redis.RedisCluster({host!r}, 6379, password="two words $HOME", ssl=True, ssl_check_hostname=True,
    ssl_ca_certs="/tls/ca.crt", ssl_certfile="/tls/tls.crt", ssl_keyfile="/tls/tls.key")
print([cluster.incr(key) for key in "abc"], len(cluster.get_primaries()))
"""
    try:
        tls = "tls.enabled=true,tls.authClients=true,tls.existingSecret=certificate"
        release.install(f"--set={tls},auth.existingSecret=mine")
        assert release.exec("python", "-c", client) == "[1, 1, 1] 3"
        rotated = {"stringData": {"password": "new", "second-password": "two words $HOME"}}
        release.kubectl("patch", "secret", "mine", f"--patch={json.dumps(rotated)}")
        release.upgrade("shards=4")
        assert release.exec("python", "-c", client) == "[2, 2, 2] 4"
        assert release.exec("python", "-c", client.replace("two words $HOME", "new")) == "[3, 3, 3] 4"
        assert f"maxmemory {MAXMEMORY}" in release.exec("cat", "/etc/starling/starling.conf")
    finally:
        print(release.diagnosis())
        release.helm("uninstall", NAME)


@long
@pytest.mark.release
def test_the_latest_releases_image_and_chart_upgrade_pod_by_pod(kubernetes, engine, shared, images):
    image, archive = f"{REPOSITORY}:previous", images / "previous.tar"
    run(engine.docker("build", "--tag", image, unpack_latest(shared / "previous-image")))
    with archive.open("wb") as output:
        subprocess.run(engine.docker("save", image), stdout=output, check=True)
    run(engine.docker("image", "rm", image))
    kubernetes.load_images(archive)
    chart = unpack_latest(images / "previous") / "deploy/helm/starling"  # The sandbox can read this folder.
    release = Release(kubernetes, "previous")
    try:
        release.install("--set=image.tag=previous", chart=chart)
        pods = release.pods()
        with release.writing() as report:
            report()
            release.upgrade(f"image.tag={TAG}")
            assert set(release.pods().values()).isdisjoint(pods.values())
            assert_nothing_is_lost(report)
    finally:
        print(release.diagnosis())
        release.helm("uninstall", NAME)

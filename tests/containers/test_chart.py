"""Renders the Helm chart with different values. test_kubernetes.py installs it."""

from __future__ import annotations

import re
import subprocess

import pytest
import yaml

from starling.cluster.spec.options import DIRECTIVES
from tests.containers.chart import IMAGE, TLS, config_of, helm, options_of, pod_of, render
from tests.containers.engine import run
from tests.containers.release import CHART
from tests.stored.samples import unpack
from tests.support.archive_service import assert_outlives_a_failure

__all__ = ["helm", "render"]

pytestmark = [pytest.mark.timeout(1800), pytest.mark.xdist_group("kubernetes")]


def run_script(manifest, folder, **variables):
    """Runs a container's shell script with a `starling` and a `python` that print their arguments."""
    for program in ("starling", "python"):
        (folder / program).write_text(f'#!/bin/sh\necho {program} "$@"\n')
        (folder / program).chmod(0o755)
    _, *args = pod_of(manifest)["containers"][0]["command"]
    return subprocess.check_output(["/bin/sh", *args], env={"PATH": str(folder), **variables}, text=True)


def applied_variables(manifests):
    """Returns the environment in which a hook Job finds this release applied."""
    return {f"APPLIED_{key.upper()}": value for key, value in manifests["ConfigMap"]["data"].items()}


def test_the_chart_passes_the_linter_and_has_starlings_version(helm):
    assert "0 chart(s) failed" in run([helm, "lint", "--strict", CHART, IMAGE])
    version = yaml.safe_load((CHART / "Chart.yaml").read_text())["appVersion"]
    assert f'\nversion = "{version}"\n' in (CHART.parents[2] / "pyproject.toml").read_text()


def test_no_pod_has_api_permissions(render):
    manifests = render()
    with_pods = {"StatefulSet", "Job", "Check"}
    assert set(manifests) == with_pods | {"Service", "ConfigMap", "Secret", "PodDisruptionBudget"}
    for kind in with_pods:
        assert pod_of(manifests[kind])["automountServiceAccountToken"] is False


def test_the_shape_sets_the_pod_count_and_only_a_directive_changes_the_pods(render):
    default = render()["StatefulSet"]["spec"]
    larger = render(shards=5, replicas=2, spares=1)["StatefulSet"]["spec"]
    assert (default["replicas"], larger["replicas"]) == (6, 16)
    assert larger["template"] == default["template"]
    assert render(config={"hz": 20})["StatefulSet"]["spec"]["template"] != default["template"]


@pytest.mark.parametrize(
    ("values", "expected"),
    [
        ({}, ["auto", "yes", "always"]),
        ({"persistence": {"enabled": False}}, ["auto", "yes", "always"]),
        ({"config": {"save": "", "cluster-write-acks": "auto"}}, ["auto", "yes", "always"]),
        ({"cache": True}, ["0", "no", "everysec"]),
        ({"cache": True, "config": {"appendonly": True}}, ["0", "yes", "everysec"]),
    ],
)
def test_the_nodes_are_durable_unless_the_release_is_a_cache(render, values, expected):
    options = options_of(render(**values))
    names = "cluster-write-acks", "appendonly", "appendfsync"
    assert [DIRECTIVES[name].show(options.value(DIRECTIVES[name])) for name in names] == expected


def test_directives_of_every_yaml_type_are_written_as_in_redis_conf(render):
    config = {"appendonly": False, "maxmemory": 4_000_000_000, "save": "", "user": ["a on", "b off"]}
    lines = config_of(render(config=config | {"cluster-node-timeout": None}))
    assert lines[-5:] == ["appendonly no", "maxmemory 4000000000", 'save ""', "user a on", "user b off"]


@pytest.mark.parametrize(
    ("settings", "error"),
    [
        ("shards=0", "shards"),
        ("shards=many", "shards"),
        ("shard=5", "shard"),
        ("replicas=-1", "replicas"),
        ("replicas=65", "replicas"),
        ("image.repository=", "Set image.repository"),
        ("tls.enabled=true", "existingSecret"),
        ("resources.limits.memory=2GB", "not a Kubernetes quantity: 2GB"),
        ("podAntiAffinity=hard", "podAntiAffinity"),
        ("config.requirepass=secret", "config.requirepass cannot be set"),
        ("config.requirepass-file=/secret", "config.requirepass-file cannot be set"),
        ("auth.existingSecret=mine,auth.password=new", "edit that Secret"),
        ("auth.password=two\nlines", "password"),
        ("config.cluster-write-acks=2", "higher than replicas"),
        ("shards=1", "at least 3 pods"),
        ("spread=1", "whole databases need unsharded=true"),
        ("unsharded=true,spread=cache", "spread"),
        ("unsharded=true,shards=4", "has one shard"),
        ("unsharded=true,replicas=0", "at least 2 replicas"),
        ("unsharded=true,config.cluster-write-acks=3", "higher than replicas"),
        ("config.cluster-unsharded=yes", "config.cluster-unsharded cannot be set"),
    ],
)
def test_bad_values_are_refused(helm, settings, error):
    with pytest.raises(AssertionError, match=f"(?s)\nError: .*{error}"):
        run([helm, "template", CHART, IMAGE, f"--set={settings}"])


@pytest.mark.parametrize(
    ("applied", "wait"),
    [
        (None, ""),
        ({"shards": 3}, ""),
        ({"config": {"hz": 20}}, ""),
        ({"spares": 1}, "--wait-drained"),
        ({}, "--wait"),
    ],
)
def test_the_job_scales_before_pods_are_removed_and_after_its_release_is_applied(
    render, tmp_path, applied, wait
):
    variables = {} if applied is None else applied_variables(render(**{"shards": 4} | applied))
    output = run_script(render(shards=4)["Job"], tmp_path, **variables)
    command = "starling scale cache-starling.shop.svc.cluster.local:6379 --shards 4 --replicas 1 --nodes 8"
    assert output.startswith(f"{command} {wait} " if wait else "This release removes no pods")


@pytest.mark.parametrize(
    ("passwords", "is_applied", "steps"),
    [
        ({"NEXT_PASSWORD": "old"}, False, []),
        ({"NEXT_PASSWORD": "new"}, False, ["add"]),
        ({"SECOND_PASSWORD": "new"}, True, ["add", "retire"]),
        ({}, True, ["retire"]),
    ],
)
def test_the_job_retires_passwords_only_after_its_release_is_applied(
    render, tmp_path, passwords, is_applied, steps
):
    manifests = render()
    variables = passwords | (applied_variables(manifests) if is_applied else {})
    output = run_script(manifests["Job"], tmp_path, REDISCLI_AUTH="old", **variables)
    assert re.findall(r"python - (\w+)", output) == steps


ON_DELETE = {"updateStrategy": "OnDelete"}
RESTART = {"config": {"hz": 20}}


@pytest.mark.parametrize(
    ("applied", "values", "steps"),
    [
        (None, {}, []),
        ({}, {}, []),
        ({}, {"spares": 1}, []),
        ({}, RESTART, ["python"]),
        ({}, RESTART | {"checkJob": None}, ["python"]),
        ({}, RESTART | {"checkJob": {"allowDowntime": True}}, []),
        ({"replicas": 0}, RESTART | {"replicas": 0}, []),
        ({}, RESTART | ON_DELETE, []),
        (ON_DELETE, {}, ["python"]),
        ({"shards": 4}, {}, ["starling"]),
        ({"shards": 4}, RESTART, ["starling", "python"]),
    ],
)
def test_the_check_job_drains_removed_pods_and_checks_before_a_rolling_update(
    render, tmp_path, applied, values, steps
):
    variables = {} if applied is None else applied_variables(render(**applied))
    lines = run_script(render(**values)["Check"], tmp_path, **variables).splitlines()
    assert [line.split()[0] for line in lines if not line.startswith("This release")] == steps
    assert all(line.endswith("--wait-drained --timeout 600") for line in lines if line.startswith("starling"))


@pytest.mark.parametrize(
    ("values", "pods", "acks"),
    [
        ({}, 3, 1),
        ({"cache": True}, 3, 0),
        ({"tls": TLS, "shards": 1, "config": {"cluster-write-acks": 0}}, 3, 0),
        ({"replicas": 4, "spares": 1, "config": {"cluster-write-acks": 2}}, 6, 2),
    ],
)
def test_unsharded_has_the_standalone_port_at_6379(render, tmp_path, values, pods, acks):
    manifests = render(unsharded=True, **values)
    options = options_of(manifests)
    tls = "tls_" * ("tls" in values)
    ports = [getattr(options, f"{name}{tls}port") for name in ("standalone_", "sentinel_", "")]
    assert (ports, options.standalone_conflict()) == ([6379, 26379, 7000], "")
    assert (manifests["StatefulSet"]["spec"]["replicas"], options.cluster_write_acks) == (pods, acks)
    shape = f":7000 --shards 1 --replicas {options.cluster_replicas} --nodes {pods} --wait"
    output = run_script(manifests["Job"], tmp_path, **applied_variables(manifests))
    assert shape in re.sub(r" --tls .*tls\.key", "", output)


@pytest.mark.parametrize(
    ("values", "shape"),
    [
        ({"spread": 0}, "--shards 3 --replicas 2 --nodes 9 --spread 0"),
        ({"spread": [1, 2], "shards": 2}, "--shards 2 --replicas 2 --nodes 6 --spread 1,2"),
        ({"spread": "all", "shards": 4}, "--shards 4 --replicas 2 --nodes 12 --spread all"),
        ({"spread": "1,2", "shards": 1}, "--shards 1 --replicas 2 --nodes 3"),
        ({"spread": [], "shards": 3}, "--shards 1 --replicas 2 --nodes 3"),
    ],
)
def test_only_spread_grows_an_unsharded_release_and_it_restarts_no_pod(render, tmp_path, values, shape):
    before, after = render(unsharded=True), render(unsharded=True, **values)
    assert options_of(after).wanted_shards() == 1
    assert after["Service"] == before["Service"]
    for name in ("template", "volumeClaimTemplates"):
        assert after["StatefulSet"]["spec"][name] == before["StatefulSet"]["spec"][name]
    assert "starling scale" not in run_script(after["Job"], tmp_path, **applied_variables(before))
    assert f":7000 {shape} --wait" in run_script(after["Job"], tmp_path, **applied_variables(after))


@pytest.mark.parametrize("kind", ["Job", "Check"])
def test_a_grown_release_returns_to_one_shard_before_its_pods_go(render, tmp_path, kind):
    applied = applied_variables(render(unsharded=True, spread=1))
    output = run_script(render(unsharded=True)[kind], tmp_path, **applied)
    assert ":7000 --shards 1 --replicas 2 --nodes 3 --wait-drained" in output


@pytest.mark.parametrize(("shards", "replicas"), [(1, 2), (2, 1)])
def test_a_release_for_cluster_clients_can_have_fewer_than_three_shards(render, shards, replicas):
    manifests = render(shards=shards, replicas=replicas, spread="all")
    assert options_of(manifests).wanted_shards() == shards
    assert manifests["StatefulSet"]["spec"]["template"] == render()["StatefulSet"]["spec"]["template"]


@pytest.mark.parametrize("kind", ["Job", "Check"])
@pytest.mark.parametrize("is_unsharded", [True, False])
def test_the_jobs_refuse_to_change_unsharded(render, tmp_path, capfd, kind, is_unsharded):
    applied = applied_variables(render(unsharded=not is_unsharded))
    with pytest.raises(subprocess.CalledProcessError) as failure:
        run_script(render(unsharded=is_unsharded)[kind], tmp_path, **applied)
    assert (failure.value.output, "cannot change the value unsharded" in capfd.readouterr().err) == ("", True)


def test_argo_cd_runs_only_a_job_with_a_short_deadline_before_a_sync(render):
    check, scale = (render()[kind] for kind in ("Check", "Job"))
    phases = [each["metadata"]["annotations"]["argocd.argoproj.io/hook"] for each in (check, scale)]
    assert phases == ["PreSync", "PostSync"]
    assert check["spec"]["activeDeadlineSeconds"] == 660


def maxmemory_of(manifests):
    return [line.split()[1] for line in config_of(manifests) if line.startswith("maxmemory ")]


@pytest.mark.parametrize(
    ("limit_bytes", "quantities"),
    [
        (3 << 29, ["1.5Gi", "1536Mi", "1572864Ki", 3 << 29, "1610612736", "1610612736000m"]),
        (2 * 10**9, ["2G", "+2000M", "2000000k", ".002T", "2e9", "2E+9", "2.G", 2e9]),
        (1 << 50, ["1024Ti", "1Pi"]),
        (10**18, ["1000P", "1E"]),
        (1 << 60, ["1Ei"]),
    ],
)
def test_without_a_budget_maxmemory_is_half_of_the_memory_limit(render, limit_bytes, quantities):
    for quantity in quantities:
        manifests = render(resources={"limits": {"memory": quantity}}, memoryBudget=False)
        assert maxmemory_of(manifests) == [str(limit_bytes // 2)], quantity


@pytest.mark.parametrize(
    ("values", "expected"),
    [
        ({"config": {"maxmemory": "100mb"}}, ["100mb"]),
        ({"config": {"maxmemory": 0}}, ["0"]),
        ({"resources": None}, []),
        ({"resources": {"limits": {"cpu": 1}}}, []),
        ({"resources": {"limits": {"memory": "0"}}}, []),
        # Argo CD renders the upgrade of an existing release in this way.
        ({"auth": {"existingSecret": "mine"}}, []),
        # This may be an upgrade too, and chart 1.0 gave it half of the limit.
        ({"auth": {"password": "mine"}}, [str(1 << 29)]),
    ],
)
def test_maxmemory_is_derived_only_from_a_limit_and_without_an_explicit_value(render, values, expected):
    assert maxmemory_of(render(**{"resources": {"limits": {"memory": "1Gi"}}} | values)) == expected


@pytest.mark.parametrize("limit_mb", [128, 256, 1024, 65536])
def test_the_data_its_copy_and_all_buffers_fit_the_memory_limit(render, limit_mb):
    options = options_of(render(resources={"limits": {"memory": f"{limit_mb}Mi"}}, memoryBudget=True))
    data = options.maxmemory + max(options.active_defrag_ignore_bytes, options.maxmemory // 10)
    stream = options.client_output_buffer_limit["slave"][0]
    buffers = [stream, options.maxmemory_clients, options.cluster_link_sendbuf_limit]
    assert min(buffers) > 0
    assert (options.replica_full_sync_buffer_limit or 64 << 20) <= stream
    assert 0.75 < ((96 << 20) + 2 * data + sum(buffers)) / (limit_mb << 20) < 1


def test_an_existing_release_can_opt_into_the_budget_and_override_parts_of_it(render):
    values = {"resources": {"limits": {"memory": "396Mi"}}, "config": {"maxmemory-clients": 0}}
    options = options_of(render("cache", "shop", "--is-upgrade", memoryBudget=True, **values))
    assert (options.maxmemory, options.maxmemory_clients) == (90 << 20, 0)


def test_an_upgrade_from_the_first_chart_changes_nothing_in_the_statefulset(render, tmp_path):
    unpack(3, "chart", tmp_path)
    values = {"resources": {"limits": {"memory": "1Gi"}}, "image": {"tag": "same"}}
    old = render(chart=tmp_path / "starling", **values)
    # --reuse-values leaves out the later defaults.
    values |= {"auth": {"mountPassword": None}, "config": {"activedefrag": None}}
    new = render("cache", "shop", "--is-upgrade", **values)["StatefulSet"]["spec"]
    default = {"updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"partition": 0}}}
    assert new == old["StatefulSet"]["spec"] | default


@pytest.mark.parametrize(
    ("node", "label", "zone"),
    [("listed", "eu-1a", "rack-1"), ("other", "eu-1a", "eu-1a"), ("other", "", "other")],
)
def test_the_zone_comes_from_the_values_or_the_label_or_the_node_name(render, tmp_path, node, label, zone):
    manifest = render(availabilityZone={"nodes": {"listed": "rack-1"}})["StatefulSet"]
    assert f" --availability-zone {zone} " in run_script(manifest, tmp_path, NODE_NAME=node, POD_ZONE=label)


@pytest.mark.parametrize("enabled", [True, None, False])
def test_an_existing_secret_has_the_password_unless_that_is_turned_off(render, enabled):
    manifests = render(auth={"enabled": enabled, "existingSecret": "2026", "passwordKey": "1"})
    sources = [
        variable.get("valueFrom", {}).get("secretKeyRef")
        for kind in ("StatefulSet", "Job")
        for variable in pod_of(manifests[kind])["containers"][0]["env"]
    ]
    keys = ["cluster-secret"] if enabled is False else ["cluster-secret", "1", "second-password"]
    assert "Secret" not in manifests
    assert {(each["name"], each["key"]) for each in sources if each} == {("2026", key) for key in keys}
    assert ("protected-mode no" in config_of(manifests)) == (enabled is False)


def test_a_numeric_image_tag_is_not_written_as_a_float(render):
    pod = pod_of(render(image={"tag": 20260101})["StatefulSet"])
    assert pod["containers"][0]["image"] == "example/starling:20260101"


def test_selectors_match_the_nodes_and_not_the_job(render):
    manifests = render(serviceMonitor={"enabled": True, "labels": {"team": "a"}}, podLabels={"team": "b"})
    nodes, job = (
        manifests[kind]["spec"]["template"]["metadata"]["labels"] for kind in ("StatefulSet", "Job")
    )
    pod = pod_of(manifests["StatefulSet"])
    avoided = pod["affinity"]["podAntiAffinity"]["preferredDuringSchedulingIgnoredDuringExecution"]
    for selector in (
        manifests["Service"]["spec"]["selector"],
        manifests["PodDisruptionBudget"]["spec"]["selector"]["matchLabels"],
        pod["topologySpreadConstraints"][0]["labelSelector"]["matchLabels"],
        avoided[0]["podAffinityTerm"]["labelSelector"]["matchLabels"],
    ):
        assert selector.items() < nodes.items()
        assert not selector.items() <= job.items()
    monitor, service = manifests["ServiceMonitor"], manifests["Service"]
    assert monitor["metadata"]["labels"]["team"] == "a"
    assert monitor["spec"]["selector"]["matchLabels"].items() <= service["metadata"]["labels"].items()
    assert monitor["spec"]["endpoints"][0]["port"] in [port["name"] for port in service["spec"]["ports"]]


def test_optional_pod_settings_reach_the_pods(render):
    both = {"nodeSelector": {"disk": "ssd"}, "tolerations": [{"key": "db"}], "priorityClassName": "high"}
    manifests = render(
        **both,
        tls=TLS,
        persistence={"enabled": False},
        podAntiAffinity="required",
        extraVolumes=[{"name": "acl", "secret": {"secretName": "acl"}}],
        extraVolumeMounts=[{"name": "acl", "mountPath": "/acl"}],
    )
    for kind, volumes in (("StatefulSet", {"data", "config", "tls", "acl"}), ("Job", {"tls"})):
        pod = pod_of(manifests[kind])
        assert {field: pod[field] for field in both} == both
        assert {volume["name"] for volume in pod["volumes"]} == volumes
        assert {mount["name"] for mount in pod["containers"][0]["volumeMounts"]} == volumes
    assert "volumeClaimTemplates" not in manifests["StatefulSet"]["spec"]
    avoided = pod_of(manifests["StatefulSet"])["affinity"]["podAntiAffinity"]
    assert list(avoided) == ["requiredDuringSchedulingIgnoredDuringExecution"]


def test_the_longest_release_and_namespace_names_give_valid_names_and_directives(render):
    manifests = render("a" * 53, "b" * 63)
    options = options_of(manifests)
    assert f"cluster-name {options.cluster_name}" not in config_of(render("a" * 53, "b" * 62))
    names = {kind: each["metadata"]["name"] for kind, each in manifests.items()}
    assert len(names["StatefulSet"]) <= 52
    assert max(map(len, names.values())) <= 63


def test_the_archiver_is_one_pod_outside_the_services_with_the_charts_password_and_tls(render, tmp_path):
    manifests = render(archive={"enabled": True}, tls=TLS, auth={"existingSecret": "own", "passwordKey": "k"})
    archiver, claim = manifests["Deployment"], manifests["PersistentVolumeClaim"]["metadata"]
    assert (archiver["spec"]["replicas"], archiver["spec"]["strategy"]) == (1, {"type": "Recreate"})
    labels = archiver["spec"]["template"]["metadata"]["labels"]
    assert not manifests["Service"]["spec"]["selector"].items() <= labels.items()
    volumes = {each["name"]: each for each in pod_of(archiver)["volumes"]}
    assert volumes.keys() == {each["name"] for each in pod_of(archiver)["containers"][0]["volumeMounts"]}
    assert volumes["data"]["persistentVolumeClaim"]["claimName"] == claim["name"]
    assert claim["annotations"]["helm.sh/resource-policy"] == "keep"
    secret = volumes["password"]["secret"]
    assert (secret["secretName"], secret["items"][0]["key"]) == ("own", "k")
    command = pod_of(archiver)["containers"][0]["command"]
    assert assert_outlives_a_failure(command, tmp_path, ARCHIVE="/data/archive", TMPDIR=str(tmp_path)) == (
        "starling archive run cache-starling.shop.svc.cluster.local:6379 --tls --cacert /tls/ca.crt "
        "--cert /tls/tls.crt --key /tls/tls.key /data/archive --keep 7d --interval 1s "
        "--password-file /etc/starling/password"
    )
    assert "recovery-max-lag 60" in config_of(manifests)
    assert "recovery-max-lag" not in str(config_of(render()))


def test_the_archiver_takes_a_url_and_a_restricted_user(render):
    values = {"enabled": True, "url": "s3://b/p", "storageSecret": "aws", "user": "u", "userSecret": "login"}
    manifests = render(archive=values, config={"recovery-max-lag": 5})
    pod = pod_of(manifests["Deployment"])
    (container,) = pod["containers"]
    assert "PersistentVolumeClaim" not in manifests
    assert {"name": "ARCHIVE", "value": "s3://b/p"} in container["env"]
    assert container["envFrom"] == [{"secretRef": {"name": "aws"}}]
    assert "--user u --password-file" in container["command"][-1]
    assert [each["secret"]["secretName"] for each in pod["volumes"] if "secret" in each] == ["login"]
    assert [line for line in config_of(manifests) if "recovery" in line] == ["recovery-max-lag 5"]
    for bad, error in (({"userSecret": ""}, "together"), ({"keep": "7"}, "keep"), ({"url": "/a"}, "url")):
        with pytest.raises(AssertionError, match=error):
            render(archive=values | bad)


def test_a_new_cluster_is_archived_beside_the_old_archive_on_its_volume(render):
    before, after = (render(archive={"enabled": True, **more}) for more in ({}, {"folder": "archive-2"}))
    for manifests, place in ((before, "/data/archive"), (after, "/data/archive-2")):
        assert {"name": "ARCHIVE", "value": place} in pod_of(manifests["Deployment"])["containers"][0]["env"]
    assert all(before[kind] == after[kind] for kind in ("PersistentVolumeClaim", "StatefulSet"))
    renamed = render(archive={"enabled": True, "existingClaim": "old"})
    assert "PersistentVolumeClaim" not in renamed
    volumes = pod_of(renamed["Deployment"])["volumes"]
    assert {"name": "data", "persistentVolumeClaim": {"claimName": "old"}} in volumes
    with pytest.raises(AssertionError, match="folder"):
        render(archive={"enabled": True, "folder": "../tmp"})

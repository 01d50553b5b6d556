"""Opens shared users and directives beside config files that are outdated, rewritten or edited."""

from itertools import product

import pytest
from redis import AuthenticationError

from tests.stored.opened import assert_settings, each_sample, each_version
from tests.stored.reading import connect, shared_value
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(900)]


def logs_in(port, user, password):
    try:
        with connect(port, password, username=user) as client:
            return bool(client.connection_pool.get_connection())
    except AuthenticationError:
        return False


def restart_with(cluster, directive, value):
    """Restarts all nodes with an edit, and waits until the cluster has adopted it.

    The value must be new to the cluster, which would otherwise take it for an outdated one.
    """
    cluster.kill(*cluster.running_ports())
    for node_dir in cluster.local.node_dirs:
        node_dir.add_config(f"{directive} {value}")
    cluster.start_all()
    cluster.wait_until_ok(60)
    for client in map(cluster.raw, cluster.ports):
        until("the edit", lambda client=client: shared_value(client, directive) == value)


def permits(cluster, *request):
    return any(cluster.client(port).call("ACL", "DRYRUN", *request) == b"OK" for port in cluster.ports)


@each_sample("edits-unsharded", "edits-sharded")
def test_retired_values_stay_retired_and_a_new_edit_is_shared(unpacked, version, sample):
    cluster = unpacked(version, sample)
    users = "default", "app", "added"
    for value in ("4", "6"):  # The second start reads what this release has stored.
        restart_with(cluster, "maxmemory-samples", value)
        expected = cluster.record["settings"] | {"maxmemory-samples": ["maxmemory-samples", value]}
        for port in cluster.ports:
            assert_settings(cluster.raw(port), expected)
            tried = product((*users, "gone"), ("retired", "current"))
            assert [each for each in tried if logs_in(port, *each)] == [(user, "current") for user in users]


def assert_revoked(cluster):
    assert not permits(cluster, "revoked", "FLUSHALL")
    for port in cluster.ports:
        assert (logs_in(port, "revoked", "x"), logs_in(port, "revoked", "y")) == (False, True)


@each_version("rules")
@pytest.mark.parametrize("has_dates", [True, False])
@pytest.mark.ci_cases(2)
def test_dropped_rules_apply_and_bring_back_no_revoked_permission(unpacked, version, has_dates):
    cluster = unpacked(version, "rules")
    for path in () if has_dates else cluster.local.folder.glob("*/nodes.conf.own"):
        path.unlink()
    restart_with(cluster, "acllog-max-len", "5")
    for client in map(cluster.client, cluster.ports):
        until(
            "the rules",
            lambda client=client: b"-@bloom" in client.call("ACL", "GETUSER", "rotated")[5].split(),
        )
    assert not permits(cluster, "rotated", "JSON.GET", "key")
    assert_revoked(cluster)
    if has_dates:  # The earlier release has seen this edit, but has not loaded it.
        assert not permits(cluster, "seen", "KEYS", "*")


@each_sample("rules-rewritten", "rules-channels", "rules-acl-file")
def test_a_line_with_dropped_rules_stays_outdated(unpacked, version, sample):
    """The line comes back from a template, has another default for channels, or is in no history."""
    cluster = unpacked(version, sample)
    restart_with(cluster, "acllog-max-len", "5")
    assert_revoked(cluster)
    for path in cluster.local.folder.glob("*/redis.conf.before"):
        path.with_suffix("").write_text(path.read_text())
    restart_with(cluster, "acllog-max-len", "6")
    for port in cluster.ports if sample == "rules-acl-file" else ():
        cluster.client(port).call("ACL", "LOAD")
    assert_revoked(cluster)

"""Runs `starling config`, `acl` and `function`, and the drift checks, against simulated nodes."""

import re

import pytest

from starling.tools.sim.nodes.cluster import SimCluster
from tests.support.managed import stable_cluster, wait_stable
from tests.tools.admin.autopilot.addresses import FIRST, at
from tests.tools.backup.helpers import LIBRARY

pytestmark = pytest.mark.slow


@pytest.fixture
def manual():
    """Three primaries that are managed by hand."""
    cluster = SimCluster(1, 3)
    cluster.form(3)
    return cluster


def values(cluster, name):
    return {host.call("CONFIG", "GET", name)[1] for host in cluster.alive()}


def test_drift_is_named_everywhere_without_secrets(starling, manual):
    first, odd, _ = manual.hosts
    odd.call("CONFIG", "SET", "replica-priority", "5", "availability-zone", "b")
    starling(manual, f"config diff {FIRST}", code=0)
    odd.call("CONFIG", "SET", "maxmemory", "1gb", "masterauth", "hunter2")
    odd.call("FUNCTION", "LOAD", LIBRARY)
    for host, password in ((first, ">hunter2"), (odd, ">hunter3")):
        host.call("ACL", "SETUSER", "app", "on", password)
    text = ""
    for subcommand, code in (("check", 0), ("status --check", 0), ("status --json", 0), ("config diff", 1)):
        result = starling(manual, f"{subcommand} {FIRST}", code=code)
        assert re.findall(r"(\w+) differs", result.out)[:4] == ["masterauth", "maxmemory", "app", "greetings"]
        assert f"1073741824 on {at(odd)}; 0 on" in result.out
        text += result.out
    for line in (f"config get {FIRST} '*'", f"acl list {FIRST}"):
        text += (output := starling(manual, line).out)
        assert "<secret 1>" in output
    text += starling(manual, f"acl setuser {FIRST} app <hunter4").err
    assert text.endswith("does not exist\n")
    assert not re.search("hunter|[0-9a-f]{64}", text)


def test_only_a_password_that_is_not_in_requirepass_needs_masterauth(starling):
    cluster = SimCluster(1, 6)
    cluster.form(3)
    assert "masterauth" not in starling(cluster, f"config set {FIRST} requirepass pw", code=0).out
    assert "masterauth" in starling(cluster, f"acl setuser {FIRST} default resetpass >new -a pw", code=0).out


def test_different_secrets_have_different_labels_throughout_an_output(starling, manual):
    for name, password in (("a", "one"), ("b", "two"), ("c", "one")):
        starling(manual, f"acl setuser {FIRST} {name} >{password}", code=0)
    starling(manual, f"config set {FIRST} masterauth one masteruser two", code=0)

    def labels(line):
        return "".join(re.findall(r"<secret (\d)>", starling(manual, line).out))

    assert (labels(f"acl list {FIRST}"), labels(f"config get {FIRST} master*")) == ("121", "12")
    manual.hosts[0].call("ACL", "DELUSER", "a", "b")
    assert labels(f"config diff {FIRST}") == "12"


def test_nodes_that_miss_a_change_are_named(starling, manual):
    manual.hosts[1].call("CONFIG", "SET", "requirepass", "other")
    manual.hosts[2].crash()
    result = starling(manual, f"config set {FIRST} slowlog-log-slower-than -1")
    assert (result.code, "1 node applied the change, and 2 missed it" in result.err) == (1, True)
    assert all(text in result.out for text in (*map(at, manual.hosts[1:]), "will not inherit"))
    assert starling(manual, f"config get {FIRST} slowlog-log-*").out == "slowlog-log-slower-than -1\n"
    starling(manual, f"config diff {FIRST}", code=1)


def test_a_library_that_some_primaries_missed_can_be_sent_again(starling, manual):
    for command, line, count in (("LOAD", LIBRARY, 1), ("DELETE", "greetings", 0)):
        manual.hosts[0].call("FUNCTION", command, line)
        codes = [starling(manual, f'function {command.lower()} {FIRST} "{line}"').code for _ in range(2)]
        assert codes == [0, 1]
        assert {len(host.call("FUNCTION", "LIST")) for host in manual.hosts} == {count}


def test_bad_input_changes_nothing(starling, manual):
    for line, error in (
        ("config set {} timeout 5 maxmemory", "needs one value"),
        ("config set {} timeout 5 maxmemory much", "must be a memory value"),
        ("config set {} timeout 5 PORT 1", "specific to each node"),
        ("config unset {} nonsense", "not known"),
        ("config get {} nonsense", "no directive"),
        ("acl deluser {} default", "cannot be removed"),
        ("function load {} absent.lua", "No such file"),
    ):
        result = starling(manual, line.format(FIRST))
        assert (result.code != 0, error in result.err, result.out) == (True, True, ""), result
    assert values(manual, "timeout") == {b"0"}


def test_a_self_managing_cluster_shares_the_changes(starling):
    cluster = stable_cluster(4, maxmemory="1gb")
    for line in (
        "config set {} maxmemory 4gb maxmemory-policy allkeys-lru",
        "acl setuser {} app on '>pw' '~app:*' +@all -@dangerous",
        f'function load {{}} "{LIBRARY}"',
    ):
        assert starling(cluster, line.format(FIRST)).out.endswith("for the whole cluster.\n")
    joiner = cluster.add_host()
    wait_stable(cluster)
    cluster.until(lambda: values(cluster, "maxmemory") == {b"%d" % 2**32}, 20_000)
    assert "-@dangerous  # shared" in starling(cluster, f"acl list {at(joiner)}").out
    assert "maxmemory-policy allkeys-lru  # shared" in starling(cluster, f"config get {FIRST}").out
    same = starling(cluster, f"config diff {FIRST}")
    assert (same.code, "maxmemory is shared, which overrides a file or flag" in same.out) == (0, True)
    starling(cluster, f"call {FIRST} CONFIG SET maxmemory 5gb", code=0)
    assert "maxmemory was changed locally" in starling(cluster, f"status {FIRST}").out
    for line in (
        "config unset {} maxmemory",
        "acl deluser {} app",
        "function delete {} greetings",
        "config diff {}",
    ):
        starling(cluster, line.format(FIRST), code=0)
    assert values(cluster, "maxmemory") == {b"%d" % 2**30}


def test_without_a_majority_nothing_goes_node_by_node(starling):
    cluster = stable_cluster(3)
    for host in cluster.hosts[1:]:
        host.crash()
    starling(cluster, f"config set {FIRST} timeout 500", code=1)
    assert values(cluster, "timeout") == {b"0"}


def test_unset_and_deluser_warn_of_what_the_nodes_have_on_their_own(starling):
    cluster = stable_cluster(3)
    odd = cluster.hosts[1]
    odd.node.server.users.set(b"rescue", [])  # As a line in its files would.
    assert "did not know 1 name" in starling(cluster, f"acl deluser {FIRST} rescue").out
    assert odd.call("ACL", "USERS") == [b"default"]
    odd.call("CONFIG", "SET", "timeout", "70")
    assert "timeout now differs" in starling(cluster, f"config unset {FIRST} TIMEOUT").out
    starling(cluster, f"config set {FIRST} requirepass pw")
    out = starling(cluster, f"config unset {FIRST} requirepass -a pw").out
    assert "need no password on 3 nodes" in out and "timeout" not in out

"""Builds the Dockerfile, starts docker-compose.yml, and uses the cluster as docs/containers.md describes."""

from __future__ import annotations

import json
import re
import sys
from concurrent.futures import ThreadPoolExecutor
from ipaddress import ip_address

import pytest

from starling.hot_path import FORM
from tests.containers.base_images import ROOT
from tests.containers.client import KEYS
from tests.containers.engine import SandboxEngine, wait_for
from tests.containers.project import COMPOSE_FILE, NODES, PASSWORD, Project, free_port_prefix
from tests.containers.upgrade import upgrade_and_check_keys

# With the official base images, the first test compiles Starling.
pytestmark = [pytest.mark.timeout(1800), pytest.mark.xdist_group("containers")]

SERVICES = (*NODES, "admin")


@pytest.fixture(scope="module")
def started(engine):
    # The sandbox has a network of its own, where the default ports are free.
    project = Project(engine, PASSWORD, "" if isinstance(engine, SandboxEngine) else free_port_prefix())
    try:
        project.first_output = project.compose("up", "--build", "--detach", check=False)
        replies = [project.cli(node, "SET b 1") for node in NODES]
        assert replies.count("OK") == 1, project.first_output + project.compose("logs", "-n20")
        yield project
    finally:
        project.remove()


@pytest.fixture
def project(started):
    """The healthy cluster that the tests share."""
    started.wait_until_healthy()
    return started


@pytest.fixture(params=["host", "desktop", "container"])
def place(request, project):
    """Where the client runs. On the desktop it reaches published ports, but no container address."""
    if request.param == "desktop" and not isinstance(project.engine, SandboxEngine):
        pytest.skip("blocking container addresses would change this machine's firewall")
    return (
        project.in_container
        if request.param == "container"
        else getattr(project.engine, f"on_{request.param}")
    )


def address_of(project, node):
    return project.inspect(node)["NetworkSettings"]["Networks"][f"{project.name}_flock"]["IPAddress"]


def test_one_image_is_built_once_for_all_services(project):
    assert len(re.findall(rf"naming to \S*{project.image}\S* .*done", project.first_output)) == 1
    assert len({project.inspect(service)["Image"] for service in SERVICES}) == 1


def test_the_image_runs_the_compiled_build(project):
    expected = FORM if isinstance(project.engine, SandboxEngine) else "compiled"
    assert f"starling_hot_path:{expected}" in project.cli("node1", "INFO server")


def test_redis_cli_follows_redirects_to_every_shard(project, place):
    host, port = project.entry(place)
    commands = "".join(f"SET {key} {place.__name__}\nGET {key}\n" for key in "abc")
    lines = project.run(place("redis-cli", "-c", "-h", host, "-p", port), stdin=commands).splitlines()
    assert [line for line in lines if "Redirected" not in line] == ["OK", place.__name__] * 3


def test_redis_py_is_given_addresses_that_it_can_reach(project, place):
    if place == project.in_container:
        expected = [f"{address_of(project, node)}:{7000 + index}" for index, node in enumerate(NODES)]
    else:
        expected = [f"127.0.0.1:{port}" for port in project.ports.values()]
    assert project.redis_py(place, "set", place.__name__) == {"found": KEYS, "nodes": sorted(expected)}


@pytest.mark.parametrize("place", ["desktop"], indirect=True)
def test_the_desktop_really_cannot_reach_a_container(project, place):
    ping = ("redis-cli", "-h", address_of(project, "node1"), "-p", "7000", "PING")
    assert project.run(project.engine.on_host(*ping)) == "PONG"
    assert "Could not connect" in project.run(place(*ping), check=False)


def test_admin_tools_reshard_through_the_published_ports(project):
    place = getattr(project.engine, "on_desktop", project.engine.on_host)
    entry = ":".join(project.entry(place))
    starling = (sys.executable, "-m", "starling.tools.cli")
    # The key {06S} is in slot 0, which both tools move first. The key a is in another shard.
    source, target = (
        next(node for node in NODES if project.cli(node, f"SET {key} moved") == "OK")
        for key in ("{06S}", "a")
    )
    first, second = (project.cli(node, "CLUSTER MYID") for node in (source, target))

    project.run(place(*starling, "status", entry, "--wait"))
    project.run(place(*starling, "pause", entry))
    project.run(place(*starling, "reshard", entry, f"--from={first}", f"--to={second}", "--slots=2", "--yes"))
    assert project.cli(target, "GET {06S}") == "moved"
    back = ("--cluster-from", second, "--cluster-to", first, "--cluster-slots", "2", "--cluster-yes")
    project.run(place("redis-cli", "--cluster", "reshard", entry, *back))
    assert project.cli(source, "GET {06S}") == "moved"
    project.run(place(*starling, "resume", entry))
    check = place(*starling, "check", entry)
    wait_for("a clean check", lambda: project.run(check, check=False).count("[OK]") == 3)


def test_the_admin_container_runs_the_tools_and_the_image_has_the_course(project):
    assert "[OK] All 16384 slots covered" in project.compose(
        "exec", "admin", "starling", "check", "node1:7000"
    )
    course = project.compose(
        "exec", "admin", "sh", "-c", "ls /usr/local/lib/*/*/starling/tools/dashboard/play/course"
    )
    assert set(course.split()) >= {page.name for page in (ROOT / "docs/course").glob("*.md")}


def test_nodes_run_unprivileged_on_a_read_only_root(project):
    assert project.inspect("node1")["Config"]["User"] == "999:999"
    seen = project.compose("exec", "node1", "cat", "/proc/1/status", "/proc/1/mounts")
    for line in (r"Uid:\t999\t", r"CapBnd:\t0+$", r"NoNewPrivs:\t1", r"\S+ / \S+ ro,"):
        assert re.search(f"^{line}", seen, re.MULTILINE), line


def test_the_password_is_required_and_is_on_no_command_line(project):
    anonymous = project.engine.on_host(
        "env", "-u", "REDISCLI_AUTH", "redis-cli", "-p", project.ports["node1"]
    )
    assert "NOAUTH" in project.run([*anonymous, "PING"], check=False)
    assert "starling" in (processes := project.compose("top"))
    assert "s3cr3t" not in processes
    for details in map(project.inspect, SERVICES):
        assert "s3cr3t" not in json.dumps(
            [details["Path"], details["Args"], details["Config"].get("Healthcheck")]
        )


def test_the_health_check_needs_no_python_and_fails_without_a_node(project):
    project.compose("up", "--wait")
    assert {project.inspect(node)["State"]["Health"]["Status"] for node in NODES} == {"healthy"}
    _, program, *args = project.inspect("node1")["Config"]["Healthcheck"]["Test"]
    assert not re.search("python|starling", " ".join([program, *args]))
    with pytest.raises(AssertionError, match="Connection refused"):
        project.docker("run", "--rm", "--network=none", f"--entrypoint={program}", project.image, *args)


def test_a_killed_primary_is_replaced_and_returns_as_a_replica(project):
    project.write("kill")
    victim = project.primary()
    victim_id = project.cli(victim, "CLUSTER MYID")
    others = [node for node in NODES if node != victim]
    project.compose("kill", victim)

    def is_replaced(node):
        text = project.cli(node, "CLUSTER INFO", "CLUSTER SLOTS")
        return "cluster_state:ok" in text and victim_id not in text

    wait_for("the failover", lambda: all(map(is_replaced, others)))
    assert project.count("kill", others[0]) == KEYS
    project.compose("start", victim)
    project.wait_until_healthy()
    assert project.cli(victim, "ROLE").startswith("slave")


def test_a_primary_that_crashes_and_restarts_before_a_failover_keeps_its_keys(project):
    project.write("crash")
    victim = project.primary()
    for node in NODES:
        assert project.cli(node, "CONFIG SET cluster-node-timeout 300000 cluster-fast-failover no") == "OK"
    process_id = re.search(r"process_id:(\d+)", project.cli(victim, "INFO server"))[1]
    project.compose("exec", victim, "sh", "-c", f"kill -KILL {process_id}", check=False)
    wait_for("Docker to restart the node", lambda: project.inspect(victim)["RestartCount"])
    project.wait_until_healthy()
    assert project.count("crash") == KEYS
    for node in NODES:
        project.cli(node, "CONFIG SET cluster-node-timeout 5000 cluster-fast-failover yes")


def test_a_node_whose_volume_is_lost_replaces_its_former_self(project):
    project.write("lost")
    old_id = project.cli("node1", "CLUSTER MYID")
    project.compose("rm", "--stop", "--force", "node1")
    project.docker("volume", "rm", f"{project.name}_data1")
    project.compose("up", "--detach", "node1")
    wait_for("the old id to be removed", lambda: old_id not in project.cli("node2", "CLUSTER NODES"))
    project.wait_until_healthy()
    assert project.count("lost") == KEYS


def test_restart_keeps_the_keys(project):
    project.write("restart")
    project.compose("restart")
    project.wait_until_healthy()
    assert project.count("restart") == KEYS


def test_down_and_up_keep_the_keys_although_the_addresses_change(project):
    project.write("down")
    last = max(NODES, key=lambda node: ip_address(address_of(project, node)))
    before = address_of(project, last)
    project.compose("down")
    # Docker hands out addresses in the order in which containers start.
    project.compose("up", "--detach", last)
    project.start_nodes()
    assert address_of(project, last) != before
    assert project.count("down") == KEYS
    assert project.redis_py(project.in_container, "get", "down")["found"] == KEYS


def test_after_all_nodes_are_killed_up_waits_for_a_slow_load(project, shared):
    slow = project.primary()
    # One long script could outlast the node timeout on a busy machine, and cause a failover.
    fill = "for i = 1, 1000 do redis.call('SET', KEYS[1] .. i, i) end"
    # The node owns one of these hash tags. key-load-delay can be lifted only while the AOF's base file loads.
    project.cli(slow, *(f'EVAL "{fill}" 1 {{{tag}}}{n}:' for tag in "abc" for n in range(20)), "BGREWRITEAOF")
    wait_for("the rewrite", lambda: "aof_rewrite_in_progress:0" in project.cli(slow, "INFO"))
    project.write("all")
    wait_for("the AOFs", lambda: all("aof_buffer_length:0" in project.cli(node, "INFO") for node in NODES))
    project.compose("kill")
    override = shared / "slow.yml"
    command = f"{slow} {7000 + NODES.index(slow)} {project.ports[slow]} --key-load-delay 5000"
    override.write_text(json.dumps({"services": {slow: {"command": command}}}))
    with ThreadPoolExecutor(1) as pool:
        up = pool.submit(project.compose, "up", "--detach", files=[COMPOSE_FILE, override])
        wait_for("the load", lambda: "LOADING" in project.cli(slow, "DBSIZE"))
        wait_for("a health check", lambda: project.inspect(slow)["State"]["Health"]["Log"])
        assert project.inspect(slow)["State"]["Health"]["Status"] == "starting"
        assert not up.done()
        replies = project.cli(slow, "DBSIZE", "CONFIG SET key-load-delay 0").split()
        assert (replies[0], replies[-1]) == ("LOADING", "OK")
        up.result()
    assert project.count("all") == KEYS


def test_up_finishes_a_first_start_that_was_interrupted(project):
    project.compose("down", "--volumes", "--timeout=0")
    project.compose("up", "--detach", *NODES[:4])
    wait_for(
        "the seeds to meet", lambda: "needs 2 more nodes" in project.cli("node1", "CLUSTER AUTOPILOT STATUS")
    )
    project.compose("kill")
    project.compose("down")

    project.start_nodes()
    project.write("finished")
    assert sorted(project.cli(node, "ROLE").split()[0] for node in NODES) == ["master"] * 3 + ["slave"] * 3


@pytest.mark.release
def test_the_volumes_of_the_previous_image_keep_their_keys(engine, shared):
    upgrade_and_check_keys(engine, shared)

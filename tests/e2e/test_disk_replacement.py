"""Runs the manual's script that replaces every disk, under writes. `pytest -s` shows figures."""

import re
import shlex
import shutil
import subprocess
from pathlib import Path

import pytest

from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.local.processes import NODE_COMMAND
from tests.e2e.load import Appender
from tests.e2e.managed import SeededCluster, phase
from tests.e2e.unsharded import UnshardedCluster
from tests.support import releases
from tests.support.process import CLI

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

GUIDE = Path(__file__).parents[2] / "docs" / "procedures" / "replace.md"
# The test plays the hosts: it reads each ssh command from the script's output, and replies when that is done.
FUNCTIONS = f"""
starling() {{ {shlex.join(CLI)} "$@"; }}
ssh() {{ echo "ssh $*"; read -r reply; }}
"""
SHAPES = {
    "unsharded": lambda folder: UnshardedCluster(folder, **{"cluster-node-timeout": "2000"}),
    "sharded": lambda folder: SeededCluster(folder, 6, tls=False, **{"cluster-write-acks": "0"}),
    "write-acks-and-spare": lambda folder: SeededCluster(folder, 7, tls=False),
    "upgrade": lambda folder: UnshardedCluster(folder, command=releases.node_command()),
}


def script_for(cluster, *, only_can_stop):
    script = re.search(r"### Replace every disk.*?```sh\n(.*?)```", GUIDE.read_text(), re.DOTALL)[1]
    nodes = " ".join(f"{HOST}:{port}" for port in cluster.ports)
    edits = {r'nodes=".*"': f'nodes="{nodes}"'} | (
        {r'.*status "\$node" --wait.*': ""} if only_can_stop else {}
    )
    for pattern, text in edits.items():
        script, count = re.subn(pattern, text, script)
        assert count == 1
    return FUNCTIONS + script.replace("--timeout 1800", "--timeout 120")


def run_on_host(cluster, command):
    match command:
        case ["systemctl", "stop", unit]:
            cluster.terminate(int(unit.removeprefix("starling@")))
        case ["systemctl", "start", unit]:
            cluster.restart(int(unit.removeprefix("starling@")))
        case ["find", folder, "-mindepth", "1", "-delete"]:
            node_dir = cluster.node_dir(int(Path(folder).name))
            for path in {*node_dir.folder.iterdir()} - {node_dir.config, node_dir.log}:
                (shutil.rmtree if path.is_dir() else Path.unlink)(path)
        case _:
            pytest.fail(f"unknown command: {command}")


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("only_can_stop", [False, True], ids=["as-printed", "only-can-stop"])
@pytest.mark.parametrize("shape", SHAPES)
def test_the_script_replaces_every_disk_and_loses_nothing(tmp_path, shape, only_can_stop):
    with SHAPES[shape](tmp_path) as cluster:
        cluster.starling("status", cluster.address, "--wait", "--timeout", "120")
        cluster.local._command = NODE_COMMAND
        old_ids = {cluster.myself(port).id for port in cluster.ports}
        command, output = ["sh", "-c", script_for(cluster, only_can_stop=only_can_stop)], []
        with Appender(cluster, 0.01) as writer, phase(shape, writer):
            writer.wait_for_writes()
            with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as shell:
                for line in shell.stdout:
                    output.append(line)
                    if line.startswith("ssh "):
                        run_on_host(cluster, line.split()[2:])
                        print(file=shell.stdin, flush=True)
            assert shell.returncode == 0, "".join(output)
            cluster.starling("status", cluster.address, "--wait", "--timeout", "120")
        assert writer.lost() == []
        assert old_ids.isdisjoint(each.id for each in cluster.status().members)

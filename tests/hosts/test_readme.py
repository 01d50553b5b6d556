"""Runs the README's commands as written, in a network namespace where their ports are free.

STARLING_README_VENV names a virtual environment with another installation, such as a wheel's.
"""

import os
import re
import shutil
import sys
from pathlib import Path

from tests.support.waiting import until

ROOT = Path(__file__).parents[2]
VENV = Path(os.environ.get("STARLING_README_VENV", sys.prefix))
RUN_BY_CI = "make test"


def code_blocks():
    """Returns the lines of each shell block. tests/test_package.py runs the Python example."""
    text = (ROOT / "README.md").read_text()
    blocks = re.findall(r"```(\w*)\n(.*?)```", text, re.DOTALL)
    return [block.splitlines() for language, block in blocks if not language]


def test_the_commands_run_as_written(network, tmp_path):
    host = network.host("laptop", "10.0.0.1/24")
    shutil.copy(ROOT / "Makefile", tmp_path)
    (tmp_path / ".venv").symlink_to(VENV)
    # The empty RUNNABLE keeps make from installing into the environment again.
    earlier = [f"cd {tmp_path}", "export MAKEFLAGS=RUNNABLE="]

    def shell(line):
        return "bash", "-ec", "\n".join((*earlier, line))

    def has_dashboard():
        if not (printed := re.search(r"http://127.0.0.1:8379(/\?token=\w+)", host.log)):
            return False
        request = rf"GET {printed[1]} HTTP/1.0\r\nHost: localhost:8379\r\n\r\n"
        return "200 OK" in host.run(
            "bash", "-c", f"(exec 3<>/dev/tcp/127.0.0.1/8379; printf '{request}' >&3; head -1 <&3) || true"
        )

    def run(line):
        if line.startswith("source"):
            earlier.append(line)
        elif line.startswith("before="):
            earlier.append("before=" + host.run(*shell(f"{line}; echo $before")))
        elif line.endswith(" &"):
            host.spawn(*shell(f"exec {line.removesuffix(' &')}"))
            until("the first restore point", lambda: "Restore points begin at" in host.log)
        elif line.startswith("kill $!"):
            host.kill()
        elif line.startswith("starling dashboard"):
            host.spawn(*shell(f"exec {line}"))
            until("the dashboard", has_dashboard)
            host.kill()
        elif line.startswith("starling check"):
            # A reader needs longer to type this than the failover takes.
            wanted = r"primary \w+ 127.0.0.1:7003 [1-9]\d* slots"
            until("the failover", lambda: re.search(wanted, host.run(*shell(f"set +e\n{line}\ntrue"))))
        elif not line.startswith(RUN_BY_CI):
            printed = host.run(*shell(line))
            expected = line.partition("#")[2].split() or ["OK"]
            assert printed.split() == expected or not line.startswith("redis-cli"), line

    quick_start, (client, prompt, *replies), *tour = code_blocks()
    try:
        for line in quick_start:
            run(line)
        printed = host.run(*shell(client.removeprefix("$ ")), stdin=prompt.partition("> ")[2] + "\n")
        assert printed.splitlines() == replies
        for line in (line for block in tour for line in block):
            run(line)
    finally:
        host.run(
            *shell("for each in */cluster.json; do .venv/bin/starling down --dir ${each%/*} || true; done")
        )

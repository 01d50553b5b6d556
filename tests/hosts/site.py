"""Runs the manual's procedures on emulated hosts, with the host names, ports and paths of its pages.

The scripts in programs/ stand in for ssh, scp, systemctl and pip. `pytest -s` shows each step and its output.
"""

import ctypes
import itertools
import os
import re
import shlex
import shutil
import signal
import sys
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from starling.tools.lib.local.processes import NODE_COMMAND
from tests.support import manual
from tests.support.process import ROOT, output_of
from tests.support.waiting import repeating, until

PROGRAMS = Path(__file__).parent / "programs"
ADDRESSES = {name: f"10.0.0.{number}" for number, name in enumerate([*"abcdefghijklx", "admin", "old"], 1)}
ETC = {
    "hosts": "127.0.0.1 localhost\n" + "".join(f"{ip} {name}\n" for name, ip in ADDRESSES.items()),
    "nsswitch.conf": "hosts: files\n",
    "passwd": "starling:x:0:0::/:\n",
    "group": "starling:x:0:\n",
}
_DISK_BYTES = 128 << 20
_VARYING = re.compile(r"\b[0-9a-f]{8,}\b|\b[a-lx](:7000| \d+%)|\d[\d.,:]*( ?([kMG]?B|bytes|ms|s)\b)?")
"""Node ids, addresses, counts, sizes and times differ between runs."""


def _comparable(text):
    return " ".join(_VARYING.sub("#", text).split())


class Site(ExitStack):
    """The hosts of one cluster, and the operator's machine."""

    def __init__(self, network, config, count):
        super().__init__()
        self.config, self.names = config, [*ADDRESSES][:count]
        self.is_sharded = count > 3
        self.acknowledged = []
        self._network, self._hosts, self._numbers = network, {}, itertools.count()

    def add_host(self, name, release=NODE_COMMAND):
        """Adds a host on which Starling is installed."""
        host = self._hosts[name] = self._network.host(name, f"{ADDRESSES[name]}/24")
        (host.folder / "etc/starling").mkdir(parents=True)
        for file, text in ETC.items():
            (host.folder / "etc" / file).write_text(text)
        (host.folder / "release").write_text(shlex.join(release))
        self.disk(name).mkdir(parents=True)
        output_of("mount", "-t", "tmpfs", "-o", f"size={_DISK_BYTES}", "disk", self.disk(name))
        self.callback(output_of, "umount", "--lazy", self.disk(name))
        self.callback(self.kill, name)
        return host

    def deploy(self, release=NODE_COMMAND):
        admin = self.add_host("admin")
        (admin.folder / "deploy").symlink_to(ROOT / "deploy")
        (admin.folder / "variables").touch()
        for name in self.names:
            self.add_host(name, release)
        start = "production.md", "Start the cluster"
        self.follow(*start, 2)
        if self.is_sharded:
            self.follow(*start, 3)
            # The tests write to all shards with one MSET.
            self.shell(
                "sed -i '/^standalone-split-transactions /d; $a standalone-split-transactions yes' 7000.conf"
            )
        if release != NODE_COMMAND:
            # Release 2.0 has only the older spelling for one shard, and no Sentinel port for more.
            older = "/^sentinel-port /d" if self.is_sharded else "s/^cluster-shards 1$/cluster-unsharded yes/"
            self.shell(f"sed -i '{older}' 7000.conf")
        self.follow(*start, 4, 5, 6, 7)

    def disk(self, name):
        return self._hosts[name].folder / "lib/starling/7000"

    def fill_disks(self, *names):
        for name in names:
            with suppress(OSError):
                (self.disk(name) / "filler").write_bytes(bytes(_DISK_BYTES))

    def free_disks(self, *names):
        for name in names:
            (self.disk(name) / "filler").unlink()

    def log(self, name):
        return self._hosts[name].log

    def kill(self, *names):
        """Kills all processes of these hosts."""
        spaces = [self._hosts[name].space for name in names]
        while pids := [pid for space in spaces for pid in output_of("ip", "netns", "pids", space).split()]:
            for pid in pids:
                with suppress(ProcessLookupError):
                    os.kill(int(pid), signal.SIGKILL)

    def destroy(self, *names):
        """Kills these hosts, and empties their disks."""
        self.kill(*names)
        for path in [path for name in names for path in self.disk(name).iterdir()]:
            (shutil.rmtree if path.is_dir() else Path.unlink)(path)

    def shell(self, commands):
        """Runs commands in the operator's shell, which keeps its directory and variables."""
        admin = self._hosts["admin"]
        environment = os.environ | {
            "PATH": f"{PROGRAMS}:{os.environ['PATH']}",
            "SITE": str(admin.folder.parent),
            "SITE_PREFIX": admin.space.removesuffix("admin"),
            "SITE_PYTHON": sys.executable,
        }
        saved = admin.folder / "variables"
        script = f'exec 2>&1; set -ae; . {saved}; cd "$PWD"\n{commands}\nexport -p > {saved}'
        return output_of(PROGRAMS / "ssh", "admin", script, env=environment, input="")

    def follow(self, page, title, *numbers, typed="", **variables):
        """Runs the `sh` blocks of a section's steps, or of only some, with other values for some variables.

        Each line of a step's `text` block must occur in the output, apart from what "..." leaves out. A step
        without commands describes the previous output. With `typed`, commands get a terminal with that input.
        """
        steps = manual.steps(manual.section(page, title))
        assert steps
        output = ""
        for step in [steps[number] for number in numbers or steps]:
            commands = "".join(manual.code_blocks(step, "sh")).replace("durable.conf", f"{self.config}.conf")
            for name, value in ({"hosts": " ".join(self.names)} | variables).items():
                commands = re.sub(rf"(?m)^{name}=.*", f'{name}="{value}"', commands)
            if commands and typed:
                commands = f"TERM=dumb script -qec {shlex.quote(commands)} /dev/null <<< {shlex.quote(typed)}"
            if commands:
                output = self.shell(re.sub(r"--timeout \d+", "--timeout 120", commands))
                print(f"$ {commands}{output}")
            for part in re.split(r"\n|\.\.\.", "".join(manual.code_blocks(step, "text"))):
                assert _comparable(part) in _comparable(output), f"{page}: {part}"

    def call(self, name, *args, port=6379):
        """Returns the lines of a node's reply, which are none if it is down."""
        admin = self._hosts["admin"]
        password = (admin.folder / "production/password").read_text().strip()
        command = "redis-cli", "-h", ADDRESSES[name], "-p", str(port), "-a", password, *args
        return output_of("ip", "netns", "exec", admin.space, *command, code=None).splitlines()

    def info(self, name):
        return dict(line.split(":", 1) for line in self.call(name, "INFO", port=7000) if ":" in line)

    def primary_of(self, name):
        address = self.info(name).get("master_host", ADDRESSES[name])
        return next(each for each in self.names if ADDRESSES[each] == address)

    def member_ids(self):
        return {line.split()[0] for line in self.call("a", "CLUSTER", "NODES", port=7000) if line}

    def wait_for_finding(self, code):
        until(code, lambda: code in self.shell("starling status a:7000"), pause_s=1)

    def enter_network(self):
        """Moves the calling thread to the operator's machine, from where its sockets reach the hosts."""
        with Path("/run/netns", self._hosts["admin"].space).open() as space:
            assert ctypes.CDLL(None).setns(space.fileno(), 0) == 0

    def write(self):
        """Writes ten new keys through the next host, and returns whether they were acknowledged."""
        number = next(self._numbers)
        keys = [f"key:{number}:{each}" for each in range(10)]
        names = [*self.names]  # Another thread may add or remove a host.
        reply = self.call(names[number % len(names)], "MSET", *sorted(2 * keys))
        if reply == ["OK"]:
            self.acknowledged += keys
        return reply == ["OK"]

    def missing(self):
        """Returns the acknowledged keys that the cluster lacks."""
        keys = [*self.acknowledged]
        batches = (keys[first : first + 5000] for first in range(0, len(keys), 5000))
        return {*keys}.difference(*(self.call("a", "MGET", *batch) for batch in batches))

    @contextmanager
    def losing_nothing(self):
        """Writes during the block, and then checks that the cluster is writable and has every write."""
        until("a write", self.write)
        with repeating(self.write, 0.1):
            yield
        until("a write", self.write)
        assert not self.missing()

"""Emulates several hosts on one machine with network namespaces that are joined by bridges."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections.abc import Sequence
from ipaddress import IPv4Network, IPv6Network, ip_interface
from pathlib import Path

from starling.tools.lib.client.waiting import wait_until
from tests.e2e.cluster import server_command
from tests.support.process import output_of
from tests.support.waiting import until

PORT = 7000
NODE_TIMEOUT_MS = 1500
WAIT_SECONDS_MAX = 60.0
STARLING = (sys.executable, "-m", "starling.tools.cli")
_NAMES = Path("/etc/netns")
"""`ip netns exec` mounts the files in this folder over a namespace's /etc."""


def why_not() -> str:
    """Returns the reason why network namespaces are unavailable, or "" if they work."""
    missing = [tool for tool in ("ip", "nft", "redis-cli") if shutil.which(tool) is None]
    if missing:
        return f"{' and '.join(missing)} not installed"
    name = f"starling{os.getpid()}-try"
    made = subprocess.run(["ip", "netns", "add", name], capture_output=True, text=True, check=False)
    if made.returncode:
        return f"no network namespace can be made: {made.stderr.strip()}"
    subprocess.run(["ip", "netns", "del", name], check=False)
    return ""


class Host:
    """An emulated machine: a network namespace with its own addresses, /etc/hosts and firewall, and the node
    that runs in it.

    `address` is the IP address at which other machines should reach the node.
    """

    def __init__(self, space: str, folder: Path) -> None:
        self.space = space
        self.folder = folder
        self.name = folder.name
        self.address = ""
        self._options: dict[str, str] = {}
        self._processes: list[subprocess.Popen[bytes]] = []
        folder.mkdir()
        output_of("ip", "netns", "add", space)
        self.run("ip", "link", "set", "lo", "up")

    def run(self, *args: str, stdin: str = "") -> str:
        """Runs a command in this network namespace, asserts that it succeeds and returns its output."""
        return output_of("ip", "netns", "exec", self.space, *args, input=stdin)

    def add_address(self, address: str, interface: str = "eth0") -> None:
        """Adds an IP address, in CIDR notation, to a network interface of this namespace."""
        # Skip IPv6 duplicate address detection, which takes a second.
        options = ["nodad"] if ":" in address else []
        self.run("ip", "address", "add", address, "dev", interface, *options)
        self.address = str(ip_interface(address).ip)

    def move(self, address: str) -> None:
        """Replaces the IP address of this namespace's eth0 interface."""
        self.run("ip", "address", "flush", "dev", "eth0", "scope", "global")
        self.add_address(address)

    def drop(self, *matches: str) -> None:
        """Sets this namespace's firewall to drop the incoming packets that match any of the nftables
        expressions. With no expressions, all packets pass.
        """
        self.filter(*(f"{match} drop" for match in matches))

    def filter(self, *rules: str) -> None:
        """Sets this namespace's firewall to these nftables rules for incoming packets."""
        lines = "".join(f"{rule}\n" for rule in rules)
        chain = f"chain input {{\ntype filter hook input priority 0\n{lines}}}\n"
        self.run("nft", "-f", "-", stdin=f"flush ruleset\ntable inet firewall {{\n{chain}}}\n")

    def translate(self, inside: Host, ports: dict[int, int]) -> None:
        """Makes this network namespace a NAT router for the namespace `inside`. `ports` maps each public port
        to the port to which it is forwarded.
        """
        self.run("sysctl", "-qw", "net.ipv4.ip_forward=1")
        rules = "".join(
            f"iifname eth0 meta l4proto {{ tcp, udp }} th dport {ours} dnat ip to {inside.address}:{theirs}\n"
            for ours, theirs in ports.items()
        )
        before = f"chain before {{\ntype nat hook prerouting priority -100\n{rules}}}\n"
        after = "chain after {\ntype nat hook postrouting priority 100\noifname eth0 masquerade\n}\n"
        self.run("nft", "-f", "-", stdin=f"table inet router {{\n{before}{after}}}\n")

    def hide_sources(self, address: str, protocols: str) -> None:
        """Makes the incoming packets of these protocols come from `address`, as a proxy or gateway would."""
        rule = f"iifname eth0 meta l4proto {{ {protocols} }} snat ip to {address}"
        chain = f"chain input {{\ntype nat hook input priority 100\n{rule}\n}}\n"
        self.run("nft", "-f", "-", stdin=f"table inet proxy {{\n{chain}}}\n")

    # The host's node

    def set(self, **options: str) -> None:
        """Sets configuration directives for all later starts of the node in this network namespace."""
        self._options |= {name.replace("_", "-"): value for name, value in options.items()}

    def start(self, **options: str) -> None:
        """Starts the node in this network namespace, keeping any files from earlier starts. `options` are
        directives that apply only to this start.
        """
        chosen = {
            "port": str(PORT),
            "cluster-enabled": "yes",
            "cluster-node-timeout": str(NODE_TIMEOUT_MS),
            "protected-mode": "no",
            "save": "",
        } | self._options
        chosen |= {name.replace("_", "-"): value for name, value in options.items()}
        args = [arg for name, value in chosen.items() for arg in (f"--{name}", *value.split(" "))]
        self.spawn(*server_command(), *args)

    def spawn(self, *args: str) -> None:
        """Starts a node in this network namespace with the given command line, in the background."""
        with (self.folder / "log").open("ab") as log:
            command = ["ip", "netns", "exec", self.space, *args]
            process = subprocess.Popen(command, cwd=self.folder, stdout=log, stderr=log)
        self._processes.append(process)

    def kill(self) -> None:
        """Sends SIGKILL to the nodes that were started in this network namespace, and waits for them to
        exit.
        """
        while self._processes:
            process = self._processes.pop()
            process.kill()
            process.wait()

    @property
    def log(self) -> str:
        """The node's whole log."""
        return (self.folder / "log").read_text()

    def cli(self, *args: str) -> str:
        """Returns the output of `redis-cli -c` for a command, or "" if there is no reply."""
        command = ("ip", "netns", "exec", self.space, "redis-cli", "-c", "-p", str(PORT), *args)
        return output_of(*command, code=None).strip()

    def info(self) -> dict[str, str]:
        """Returns the fields of CLUSTER INFO."""
        return dict(line.split(":", 1) for line in self.cli("CLUSTER", "INFO").splitlines() if ":" in line)

    def members(self) -> dict[str, str]:
        """Returns the flags of each member that the node knows, keyed by address."""
        lines = [line.split() for line in self.cli("CLUSTER", "NODES").splitlines()]
        return {fields[1].partition("@")[0]: fields[2].replace("myself,", "") for fields in lines}

    def own_address(self) -> str:
        """Returns the node's own address as shown in its CLUSTER NODES."""
        (line,) = (line for line in self.cli("CLUSTER", "NODES").splitlines() if "myself" in line)
        return line.split()[1].rpartition(":")[0]


class Network:
    """A virtual network of emulated machines, each a network namespace, joined by bridges. The bridges are in
    a namespace too, so the real machine's network is not changed.
    """

    def __init__(self, folder: Path) -> None:
        self.hosts: list[Host] = []
        self._made: list[Host] = []
        self._folder = folder
        self._prefix = f"starling{os.getpid()}-"
        self._switch = f"{self._prefix}switch"
        self._lans: dict[IPv4Network | IPv6Network, str] = {}
        self._links = 0
        output_of("ip", "netns", "add", self._switch)

    def host(self, name: str, *addresses: str) -> Host:
        """Adds an emulated machine for a node, with one interface per address (eth0, eth1, ...), each bridged
        to the other machines in its subnet.

        Other machines reach the node at the first address.
        """
        host = self.router(name, *addresses)
        self.hosts.append(host)
        return host

    def router(self, name: str, *addresses: str) -> Host:
        """Adds an emulated machine (a network namespace) that runs no node, for use as a router."""
        host = Host(f"{self._prefix}{name}", self._folder / name)
        self._made.append(host)
        for number, address in enumerate(addresses):
            self._plug(host, ip_interface(address).network, f"eth{number}")
            host.add_address(address, f"eth{number}")
        host.address = str(ip_interface(addresses[0]).ip)
        return host

    def _plug(self, host: Host, network: IPv4Network | IPv6Network, interface: str) -> None:
        switch = ("ip", "-netns", self._switch)
        if network not in self._lans:
            self._lans[network] = lan = f"lan{len(self._lans)}"
            output_of(*switch, "link", "add", lan, "type", "bridge")
            output_of(*switch, "link", "set", lan, "up")
        self._links += 1
        port = f"port{self._links}"
        output_of(
            *switch, "link", "add", port, "type", "veth", "peer", "name", interface, "netns", host.space
        )
        output_of(*switch, "link", "set", port, "master", self._lans[network], "up")
        output_of("ip", "-netns", host.space, "link", "set", interface, "up")

    def name_hosts(self) -> None:
        """Writes /etc/hosts in each node's network namespace, so that all host names resolve to the current
        addresses.
        """
        text = "127.0.0.1 localhost\n" + "".join(f"{host.address} {host.name}\n" for host in self.hosts)
        for host in self.hosts:
            folder = _NAMES / host.space
            folder.mkdir(parents=True, exist_ok=True)
            (folder / "hosts").write_text(text)

    def start(self, hosts: Sequence[Host]) -> None:
        """Starts a node in each of these network namespaces, and waits until all answer PING."""
        for host in hosts:
            host.start()
        until("the nodes to answer", lambda: all(host.cli("PING") == "PONG" for host in hosts))

    def create(self, *addresses: str, replicas: int = 0) -> None:
        """Runs `redis-cli --cluster create` on the nodes at `addresses` (default: all nodes), and waits until
        the cluster is healthy.
        """
        wanted = addresses or [f"{host.address}:{PORT}" for host in self.hosts]
        options = ("--cluster-replicas", str(replicas), "--cluster-yes")
        self.hosts[0].run("redis-cli", "--cluster", "create", *wanted, *options)
        self.settle()

    def settle(self, hosts: Sequence[Host] = ()) -> None:
        """Waits until the nodes in these network namespaces (default: all) report cluster_state:ok, flag no
        node as failing, and know each other's current addresses.
        """
        wait_until("a healthy cluster", lambda: _problem(hosts or self.hosts), WAIT_SECONDS_MAX)

    def close(self) -> None:
        """Kills all nodes and deletes the namespaces."""
        for host in self._made:
            host.kill()
            shutil.rmtree(_NAMES / host.space, ignore_errors=True)
            output_of("ip", "netns", "del", host.space)
        output_of("ip", "netns", "del", self._switch)


def _problem(hosts: Sequence[Host]) -> str:
    wanted = {host.address for host in hosts}
    for host in hosts:
        if host.own_address() != host.address:
            return f"{host.name} reports its address as {host.own_address()}"
        members = host.members()
        if {address.rpartition(":")[0] for address in members} != wanted:
            return f"{host.name} knows {members}"
        if any("fail" in flags or "handshake" in flags for flags in members.values()):
            return f"{host.name} sees {members}"
        if host.info().get("cluster_state") != "ok":
            return f"{host.name} is not ok"
    return ""

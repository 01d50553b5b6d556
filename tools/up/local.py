"""A whole cluster on this machine, in one folder: made the first time, started again with its data
afterwards.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path

from starling.tools.admin.client import Access, Address, AdminError, Client
from starling.tools.admin.form import form, wait_until_healthy
from starling.tools.admin.plan import assign_roles
from starling.tools.up.fork_server import Process
from starling.tools.up.ports import require_free
from starling.tools.up.processes import NODE_COMMAND, NodeDir, start, stop, wait_until_serving
from starling.tools.up.tls import TlsFiles, tls_files

HOST = "127.0.0.1"
DEFAULTS = {"bind": HOST, "cluster-node-timeout": "5000", "shutdown-on-sigterm": "failover"}
_TIMEOUT_MS_A_NODE = 300
"""The node-timeout of more than 16 nodes: they share this machine's processors, and one that waits for
its turn is not dead."""
_LAYOUT = "cluster.json"
_TIMEOUT_S = 60.0
"""So long a node may take to answer. A hundred that start on a few processors wait for each other."""


@dataclass(frozen=True)
class Layout:
    """What a folder's cluster was last started with; kept beside it, so that the next `up` does the same."""

    port: int
    primaries: int
    replicas: int
    options: Mapping[str, str]
    tls: bool = False

    @property
    def ports(self) -> list[int]:
        """Neighbouring ports, primaries first."""
        return list(range(self.port, self.port + self.primaries * (self.replicas + 1)))

    def node_dirs(self, folder: Path) -> list[NodeDir]:
        """A folder for each node, named by its port."""
        return [NodeDir(folder / str(port), port) for port in self.ports]


def read_layout(folder: Path) -> Layout | None:
    """The layout of the cluster in a folder; None when there is none. Raises AdminError when it cannot be
    read.
    """
    path = folder / _LAYOUT
    try:
        return Layout(**json.loads(path.read_text()))
    except FileNotFoundError:
        return None
    except (ValueError, TypeError) as error:
        raise AdminError(f"{path} cannot be read: {error}") from error


class LocalCluster:
    """The nodes of one folder. `command` starts a node; its arguments are redis-server's. A new cluster is
    given the `secret`, if there is one. `login` is what stands behind AUTH, where that is not the nodes'
    requirepass. `asked` are those of the layout's options that were given for this start: they alone count
    for more than a node's config file. `report` is for who watches it start."""

    def __init__(
        self,
        folder: Path,
        layout: Layout,
        command: Sequence[str] = NODE_COMMAND,
        *,
        secret: str = "",
        login: tuple[str, ...] = (),
        asked: Mapping[str, str] | None = None,
        report: Callable[[str], None] | None = None,
    ) -> None:
        self.folder = folder.resolve()
        self.layout = layout
        self.node_dirs = layout.node_dirs(self.folder)
        self._command = command
        self.secret = secret
        self._asked = asked or {}
        self._report = report
        self.tls = self._tls_of(self.node_dirs[0])
        accesses = [self._access_to(node_dir, login) for node_dir in self.node_dirs]
        self.access = accesses[0]
        self.clients = {
            (HOST, node_dir.port): Client((HOST, node_dir.port), access, timeout_s=_TIMEOUT_S)
            for node_dir, access in zip(self.node_dirs, accesses, strict=True)
        }
        self.processes: dict[int, Process] = {}

    def _setting(self, node_dir: NodeDir, name: str) -> str:
        """What the operator has chosen for a node, in whichever way; "" for nothing."""
        kept = node_dir.saved(name) if node_dir.overrides(name) else self.layout.options.get(name, "")
        return self._asked.get(name, kept)

    def _tls_of(self, node_dir: NodeDir) -> TlsFiles | None:
        """The files that were made for the cluster, unless a node has been given others."""
        if not self.layout.tls:
            return None
        made = tls_files(self.folder)
        return TlsFiles(
            node_dir.folder / (self._setting(node_dir, "tls-ca-cert-file") or made.authority),
            node_dir.folder / (self._setting(node_dir, "tls-cert-file") or made.certificate),
            node_dir.folder / (self._setting(node_dir, "tls-key-file") or made.key),
        )

    def _access_to(self, node_dir: NodeDir, login: tuple[str, ...]) -> Access:
        password, tls = self._setting(node_dir, "requirepass"), self._tls_of(node_dir)
        return Access(login or ((password,) if password else ()), tls.context() if tls else None)

    def up(self, *, timeout_s: float = 60.0) -> None:
        """Starts every node that does not run and waits until the cluster is whole.

        Raises AdminError, and has stopped what it started, when a port is taken or a node does not come up.
        """
        missing = [node_dir for node_dir in self.node_dirs if node_dir.pid() is None]
        if not missing:
            raise AdminError(f"the cluster in {self.folder} is running already (port {self.layout.port})")
        for node_dir in missing:
            require_free(node_dir.port)
        is_new = read_layout(self.folder) is None
        if self.secret and not is_new and not all(node_dir.has_secret() for node_dir in self.node_dirs):
            raise AdminError(
                f"the cluster in {self.folder} was made without a secret: give it one by CONFIG SET "
                "cluster-secret and CONFIG REWRITE on all nodes"
            )
        try:
            for node_dir in missing:
                if is_new and self.secret:
                    # Not among the arguments, which every user of this machine can see.
                    node_dir.configure(f"cluster-secret {self.secret}\n")
                elif not node_dir.config.exists():
                    node_dir.configure("")  # CONFIG REWRITE needs a file
            for node_dir in missing:
                self.start(node_dir)
            for node_dir in missing:
                self.wait_until_serving(node_dir)
            self._gather(is_new, timeout_s)
            for node_dir in missing:
                if any(node_dir.overrides(name) for name in self._asked):
                    # Else the file would have the last word again at the next start.
                    self.client(node_dir).call("CONFIG", "REWRITE")
        except BaseException:
            self._stop(missing)
            if is_new:
                self._clear_traces()
            raise

    def start(self, node_dir: NodeDir) -> None:
        """Starts one node, with its data if it has any."""
        files = self._tls_of(node_dir)
        tls = files.options(node_dir.port) if files else {}
        usual = {**self.defaults(), **self.layout.options}
        # What the operator has saved by CONFIG REWRITE, or written there, is not to be undone.
        unsettled = {name: value for name, value in usual.items() if not node_dir.overrides(name)}
        self.processes[node_dir.port] = start(node_dir, {**tls, **unsettled, **self._asked}, self._command)

    def defaults(self) -> dict[str, str]:
        """The options of nodes of which nothing else is said."""
        timeout_ms = max(int(DEFAULTS["cluster-node-timeout"]), _TIMEOUT_MS_A_NODE * len(self.node_dirs))
        return {**DEFAULTS, "cluster-node-timeout": str(timeout_ms)}

    def wait_until_serving(self, node_dir: NodeDir, *, timeout_s: float = _TIMEOUT_S) -> None:
        """Waits for one node that has been started. Raises AdminError."""
        process = self.processes[node_dir.port]
        wait_until_serving(
            self.client(node_dir),
            node_dir,
            lambda: process.poll() is not None,
            timeout_s=timeout_s,
            advice="(`up` takes the password from --password, --option requirepass=PASSWORD "
            "or REDISCLI_AUTH)",
        )

    def client(self, node_dir: NodeDir) -> Client:
        """The connection to one node."""
        return self.clients[(HOST, node_dir.port)]

    def _gather(self, is_new: bool, timeout_s: float) -> None:
        if not is_new:
            wait_until_healthy(self.clients, timeout_s=timeout_s, report=self._report)
        else:
            addresses: list[Address] = [(HOST, port) for port in self.layout.ports]
            form(
                assign_roles(addresses, self.layout.replicas),
                self.clients,
                timeout_s=timeout_s,
                report=self._report,
            )
        layout = self.folder / _LAYOUT
        layout.touch(mode=0o600)  # a password may be among the options
        layout.write_text(json.dumps(asdict(self.layout), indent=2) + "\n")

    def _clear_traces(self) -> None:
        """A cluster that was never whole has no data; half a membership would only stop the next start."""
        for node_dir in self.node_dirs:
            for name in ("nodes.conf", "dump.rdb", node_dir.config.name):
                (node_dir.folder / name).unlink(missing_ok=True)

    def down(self) -> int:
        """Stops every node that runs and says how many did. Raises AdminError."""
        return self._stop(self.node_dirs)

    def _stop(self, node_dirs: Sequence[NodeDir]) -> int:
        for node_dir in node_dirs:
            self.client(node_dir).close()
        stopped = stop(node_dirs)
        for node_dir in node_dirs:
            if node_dir.port in self.processes:
                self.processes[node_dir.port].wait()
        return len(stopped)

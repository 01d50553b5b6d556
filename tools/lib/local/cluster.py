"""Runs a cluster on this machine in one directory. The first start creates it; later starts reuse its
data.
"""

from __future__ import annotations

import shutil
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import replace
from functools import partial
from itertools import chain
from pathlib import Path

from starling.tools.lib.autopilot.control import Control
from starling.tools.lib.client.access import checked_password, login_of, read_secret
from starling.tools.lib.client.connection import (
    Access,
    Address,
    Client,
    ServerError,
    UnreachableError,
    info,
    show,
)
from starling.tools.lib.client.releases import require_supported
from starling.tools.lib.client.waiting import when_loaded
from starling.tools.lib.console.interrupts import signals_deferred
from starling.tools.lib.errors import AdminError, WaitTimeoutError
from starling.tools.lib.files.durable import sync_folder
from starling.tools.lib.local import appendonly
from starling.tools.lib.local.adoption import adopt, write_first_config
from starling.tools.lib.local.fork_server import Process
from starling.tools.lib.local.layout import LAYOUT_FILE, Layout, read_layout, relative_to_nodes, write_layout
from starling.tools.lib.local.managed import (
    CLOSED_PORTS,
    UNMANAGED,
    managed_databases,
    open_plain_ports,
    start_managing,
)
from starling.tools.lib.local.members import Members, find_members
from starling.tools.lib.local.node_dir import NodeDir, running_nodes
from starling.tools.lib.local.options import is_loopback_only, shape_directives, shape_in
from starling.tools.lib.local.plain_ports import PlainPorts, port_names, reserve, shifted
from starling.tools.lib.local.ports import BUS_OFFSET, require_free
from starling.tools.lib.local.processes import NODE_COMMAND, start, stop, wait_until_serving
from starling.tools.lib.local.shared_state import command_passwords, shared_values
from starling.tools.lib.local.tls import TlsFiles, tls_files
from starling.tools.lib.members.form import form, wait_until_healthy
from starling.tools.lib.members.saving import save_views
from starling.tools.lib.migration.plan import assign_roles
from starling.tools.lib.nodes.topology import Member, own_view, view
from starling.tools.lib.nodes.write_acks import AUTO, parse_write_acks

HOST = "127.0.0.1"
DEFAULTS = {"bind": HOST, "cluster-node-timeout": "5000", "shutdown-on-sigterm": "failover"}
_TIMEOUT_MS_PER_NODE = 300
"""The default cluster-node-timeout is this times the number of nodes, but at least 5 s. The nodes share this
machine's CPUs, and a node that is waiting for a CPU must not be considered dead.
"""
_TIMEOUT_S = 60.0
"""How long a node may take to reply. A hundred nodes that start on a few CPUs slow each other down."""
_PROBE_TIMEOUT_S = 1.0
_FAILOVER_TIMEOUTS = 3
"""How many node timeouts `up` waits for a replica to take over from a primary that it cannot start."""
_NODE_FILES = ("nodes.conf", "dump.rdb", "appendonlydir", "appendonlydir.owner", "redis.conf")
_NODES_CONF_SUFFIXES = (
    *(
        "",
        ".lock",
        ".reserve",
        ".tmp",
        ".recent",
        ".recent.spare",
        ".acked",
        ".shared",
        ".own",
        ".key",
        ".access",
    ),
    *(".synced", ".syncing", ".spare"),  # Releases up to 1.0 wrote these.
)
_NAMED_FILES = ("dbfilename", "appenddirname", "aclfile")
"""The directives that give a node's own files other names."""
_SHAPE = ("cluster-shards", "cluster-replicas")


class LocalCluster:
    """Starts and stops a cluster on this machine whose files are all in one directory.

    `command` starts a node and takes redis-server's arguments. A new cluster gets `secret` as its
    cluster-secret, if one is given. `login` holds the AUTH arguments if they differ from the nodes'
    requirepass. `explicit` holds the directives that were given for this start; only they override a node's
    config file. The `report` callback receives progress messages.

    `node_dirs` has the current members that live in the directory. After up(), `absent` has the other members
    that do not answer, and `problem` says why the cluster is not healthy without them, if it is not.
    """

    def __init__(
        self,
        folder: Path,
        layout: Layout,
        command: Sequence[str] = NODE_COMMAND,
        *,
        secret: str = "",
        login: tuple[str, ...] = (),
        explicit: Mapping[str, str] | None = None,
        report: Callable[[str], None] | None = None,
    ) -> None:
        self.folder = folder.resolve()
        self.layout = layout
        self._command = command
        self.secret = secret
        self._explicit = explicit or {}
        self._report = report
        self._previous = read_layout(self.folder)
        self.members = Members(layout.node_dirs(self.folder))
        if self._previous is not None:
            self.members = find_members(self.folder, self.members.inside, self._nodes_conf, tls=layout.tls)
        self.node_dirs = self.members.inside
        for node_dir in self.node_dirs:
            node_dir.follow_move()
        self.absent: list[Member] = []
        self.problem = ""
        self.was_stopped = self._previous is None
        """Whether up() has started all members, so that stopping them only undoes its own work."""
        self.tls = self._tls_of(self.node_dirs[0])
        self._login = login
        self.access = self._access_to(self.node_dirs[0])
        self.clients = {(HOST, node_dir.port): self._connect(node_dir) for node_dir in self.node_dirs}
        self.processes: dict[int, Process] = {}

    @property
    def is_running(self) -> bool:
        """Whether the cluster exists, and all its members in the directory are running."""
        return self._previous is not None and all(node_dir.pid() for node_dir in self.node_dirs)

    @property
    def entry(self) -> Client:
        """The connection to the first member."""
        return self.client(self.node_dirs[0])

    def changed_options(self) -> list[str]:
        """Returns the directives that this start would change on a running cluster. That leaves out the shape
        of a self-managing one, which a resize sets.
        """
        saved = self._previous.options if self._previous else {}
        stays_managed = shape_in(saved)[0] and shape_in(self.layout.options)[0]
        shape = _SHAPE if stays_managed else ()
        given = relative_to_nodes(self.folder, self._explicit)
        changed = [name for name, value in given.items() if name not in shape and value != saved.get(name)]
        lacks_secret = self.secret and not self.node_dirs[0].has_secret()
        return [*changed, *(["cluster-secret"] if lacks_secret else [])]

    def setting(self, node_dir: NodeDir, name: str) -> str:
        """Returns a directive's value for a node, or "" if it is unset. The options given for this start come
        first, then the node's config file, then the options saved in cluster.json.
        """
        saved, explicit = self._own(node_dir, self.layout.options), self._own(node_dir, self._explicit)
        return explicit.get(name, node_dir.saved(name) if node_dir.overrides(name) else saved.get(name, ""))

    def _own(self, node_dir: NodeDir, options: Mapping[str, str]) -> dict[str, str]:
        return shifted(options, node_dir.port - self.layout.port)

    def plain_ports(self, node_dir: NodeDir) -> PlainPorts:
        """Returns a node's ports for clients without cluster support."""
        values = (self.setting(node_dir, name) for name in port_names(tls=self.layout.tls))
        return PlainPorts(*(int(value) if value.isdecimal() else 0 for value in values))

    def require_free_ports(self, node_dirs: Sequence[NodeDir]) -> None:
        """Raises AdminError unless these nodes can open all their ports."""
        taken = {node_dir.port + offset for node_dir in node_dirs for offset in (0, BUS_OFFSET)}
        for node_dir in node_dirs:
            require_free(node_dir.port)
            for name, port in self.plain_ports(node_dir).directives(tls=self.layout.tls).items():
                reserve(int(port), name, taken)

    def _nodes_conf(self, node_dir: NodeDir) -> Path:
        return node_dir.folder / (self.setting(node_dir, "cluster-config-file") or "nodes.conf")

    def _tls_of(self, node_dir: NodeDir) -> TlsFiles | None:
        """Returns a node's certificate files, or None if the cluster does not use TLS. They are the files
        that `starling up --tls` generated, unless the node is configured with others.
        """
        if not self.layout.tls:
            return None
        made = tls_files(self.folder)
        return TlsFiles(
            node_dir.folder / (self.setting(node_dir, "tls-ca-cert-file") or made.ca_file),
            node_dir.folder / (self.setting(node_dir, "tls-cert-file") or made.certificate),
            node_dir.folder / (self.setting(node_dir, "tls-key-file") or made.key),
        )

    def _access_to(self, node_dir: NodeDir) -> Access:
        password, tls = self.setting(node_dir, "requirepass"), self._tls_of(node_dir)
        if (file := self.setting(node_dir, "requirepass-file")) and not self._explicit.get("requirepass"):
            password = checked_password(read_secret(node_dir.folder / file), file)
        login = self._login or ((password,) if password else ())
        return Access(login, tls.context() if tls else None, partial(self._other_passwords, password))

    def _other_passwords(self, own: str) -> list[str]:
        """A new node has its `own` password until it has joined. One that ACL SETUSER has set is stored
        only as a hash, so it must come from the user.
        """
        shared = self._command_passwords()
        return [*shared, *login_of(None, None), own] if shared else []

    def _command_passwords(self) -> list[str]:
        found = (each for each in self.node_dirs if {".shared", ".access"} & _suffixes(each.folder))
        return command_passwords([*map(self._nodes_conf, found)])

    @property
    def has_password(self) -> bool:
        return bool(self.access.login) or any(self._command_passwords()[:1])

    def _connect(self, node_dir: NodeDir) -> Client:
        return Client((HOST, node_dir.port), self._access_to(node_dir), timeout_s=_TIMEOUT_S)

    def up(self, *, timeout_s: float = 60.0) -> None:
        """Starts every node that is not running, and waits until the cluster is healthy.

        Raises AdminError if that fails. The nodes of a new cluster are then stopped. Members of an existing
        one keep running, since any of them may be the last node of its shard by then.
        """
        if self._previous is None:
            self._create(timeout_s)
            self._previous = self.layout
        else:
            self._restart(self._previous, timeout_s)

    def _create(self, timeout_s: float) -> None:
        logs = {*self.folder.glob("*/node.log"), *(node_dir.log for node_dir in self.node_dirs)}
        if found := sorted(log.parent for log in logs if log.with_name("nodes.conf").exists()):
            raise AdminError(
                f"{found[0]} holds a node, but {self.folder / LAYOUT_FILE} is missing. Restore that file, "
                "use another --dir, or run `starling down` and delete the nodes' directories"
            )
        self.require_free_ports(self.node_dirs)
        paths = [node_dir.folder / name for node_dir in self.node_dirs for name in _NODE_FILES]
        created = [path for path in (*paths, *map(self._nodes_conf, self.node_dirs)) if not path.exists()]
        # A self-managing cluster would assign roles while form() does, so it is switched on afterwards.
        deferred = {name: value for name, value in self.layout.options.items() if name in UNMANAGED}
        if founds_itself := shape_in(self.layout.options)[0] == 1:
            deferred = {}  # A cluster that form() has made would spread all databases.
        interim = {name: UNMANAGED[name] for name in deferred}
        if interim != deferred:
            interim |= managed_databases(self.layout.options)
        if deferred and self.plain_ports(self.node_dirs[0]).standalone:
            interim |= CLOSED_PORTS
        try:
            for node_dir in self.node_dirs:
                # CONFIG REWRITE needs an existing file. The secret goes there, because every user of this
                # machine can see a process's arguments.
                node_dir.add_config(*([f"cluster-secret {self.secret}"] if self.secret else []))
                self.start(node_dir, interim)
            for node_dir in self.node_dirs:
                self.wait_until_serving(node_dir)
            if founds_itself:
                self._wait_until_founded(timeout_s)
            else:
                assignments = assign_roles(list(self.clients), self.layout.replicas, primaries_min=2)
                form(assignments, self.clients, timeout_s=timeout_s, report=self._report)
                start_managing(self.clients.values(), deferred, timeout_s, self._report)
                for node_dir in self.node_dirs:
                    open_plain_ports(self.client(node_dir), self.plain_ports(node_dir), tls=self.layout.tls)
            self._save_settings(self.node_dirs)
        except BaseException:
            with signals_deferred():
                self._stop(self.node_dirs)
                # A cluster that failed to form has no data, and its files would make the next start fail.
                _delete([*created, self.folder / LAYOUT_FILE])
            raise

    def _wait_until_founded(self, timeout_s: float) -> None:
        control = Control(self.entry.address, self.access, timeout_s=timeout_s)
        with closing(control):
            control.wait_stable(self.require_running)
        wait_until_healthy(self.clients, timeout_s=timeout_s, report=self._report)

    def require_running(self) -> None:
        """Raises AdminError if a node has exited. The others would wait for it, but only `up` restarts it."""
        for node_dir in self.node_dirs:
            if node_dir.pid() is None:
                raise AdminError(f"the node at port {node_dir.port} has exited; see {node_dir.log}")

    def _restart(self, previous: Layout, timeout_s: float) -> None:
        self.adopt_running()
        self.check_releases()
        missing = [node_dir for node_dir in self.node_dirs if node_dir.pid() is None]
        if not missing:
            port = self.node_dirs[0].port
            raise AdminError(f"the cluster in {self.folder} is already running (port {port})")
        self.require_free_ports(missing)
        self._require_cluster_config(missing)
        for node_dir in missing:
            if not node_dir.config.exists():
                write_first_config(node_dir, self.node_dirs)
        if self.secret and not all(node_dir.has_secret() for node_dir in self.node_dirs):
            raise AdminError(
                f"the cluster in {self.folder} was created without a secret: add one with CONFIG SET "
                "cluster-secret and CONFIG REWRITE on all nodes"
            )
        interim = {node_dir: self._interim_options(node_dir, previous) for node_dir in missing}
        self.was_stopped = len(missing) == len(self.node_dirs) and not self.members.outside
        try:
            self._start_members(interim)
            self._wait_for_members(timeout_s)
        except UnreachableError:
            self.require_running()
            raise
        except KeyboardInterrupt:
            if self.was_stopped:
                self._stop(missing)
            raise

    def check_releases(self) -> None:
        """Raises AdminError if a running node is too old for the nodes that we would start."""
        for node_dir in filter(NodeDir.pid, self.node_dirs):
            address = HOST, node_dir.port
            client = Client(address, self._access_to(node_dir), timeout_s=_PROBE_TIMEOUT_S)
            with suppress(ServerError, UnreachableError), closing(client):
                require_supported(show(address), info(client, "server"))

    def _start_members(self, interim: Mapping[NodeDir, Mapping[str, str]]) -> None:
        """Starts the nodes, and saves the settings of those that answer, even if others do not."""
        for node_dir, options in interim.items():
            self.start(node_dir, options)
        failures: dict[NodeDir, AdminError] = {}
        for node_dir, options in interim.items():
            try:
                self.wait_until_serving(node_dir)
                if options:
                    wanted = self._explicit["appendonly"].lower()
                    when_loaded(partial(appendonly.switch, self.client(node_dir), wanted), self._report)
                    if wanted == "yes":
                        appendonly.wait_for_first_aof(self.client(node_dir), self._report)
            except AdminError as error:
                failures[node_dir] = error
        if serving := [node_dir for node_dir in interim if node_dir not in failures]:
            when_loaded(partial(self._save_settings, serving), self._report)
        elif self.was_stopped:
            self._stop(list(interim))  # As with a wrong password, so that `up` can be repeated.
        if failures:
            raise next(iter(failures.values()))

    def adopt_running(self) -> None:
        """Takes over the members in the directory that were started by hand and are running."""
        for node_dir in self.node_dirs:
            if node_dir.pid() is None and (pid := node_dir.listener()):
                try:
                    with closing(self.client(node_dir)) as client:
                        adopt(node_dir, pid, client)
                except AdminError as error:
                    raise AdminError(
                        f"the node at port {node_dir.port} was started by hand, and its settings cannot be "
                        f"read ({error}); stop it with SHUTDOWN"
                    ) from error

    def _interim_options(self, node_dir: NodeDir, previous: Layout) -> dict[str, str]:
        """Returns the options with which a node has to load its data before `appendonly` can be changed."""
        wanted = self._explicit.get("appendonly", "").lower()
        is_saved = node_dir.overrides("appendonly")
        before = node_dir.saved("appendonly") if is_saved else previous.options.get("appendonly", "")
        before = "".join(shared_values([self._nodes_conf(node_dir)], "appendonly")) or before
        rdb = node_dir.folder / (self.setting(node_dir, "dbfilename") or "dump.rdb")
        aof_folder = node_dir.folder / (self.setting(node_dir, "appenddirname") or "appendonlydir")
        value = appendonly.value_at_start(wanted, before.lower(), rdb, aof_folder)
        return {} if value == wanted else {"appendonly": value}

    def _save_settings(self, started: Sequence[NodeDir]) -> None:
        for node_dir in started:
            if any(node_dir.overrides(name) for name in self._explicit):
                # Save the explicit options, or the old config file would override them at the next start.
                self.client(node_dir).call("CONFIG", "REWRITE")
        self.save_layout()

    def save_layout(self) -> None:
        save_views(self.clients.values())  # The next start expects the cluster that the file describes.
        write_layout(self.folder, self.layout)

    def set_size(self, primaries: int, replicas: int) -> None:
        """Changes the size in `layout`, and gives running nodes the default node timeout for that size."""
        name = "cluster-node-timeout"
        before_ms = self.defaults()[name]
        self.layout = replace(self.layout, primaries=primaries, replicas=replicas)
        if (after_ms := self.defaults()[name]) != before_ms and name not in self.layout.options:
            for node_dir in self.node_dirs:
                if not node_dir.overrides(name):
                    self.client(node_dir).call("CONFIG", "SET", name, after_ms)

    def update_shape_directives(self) -> None:
        """If this start changes cluster-shards or cluster-replicas, sets both to the size in `layout`, also
        on the running nodes. The cluster would otherwise take them for a new shape at its next restart.
        """
        if self._previous is None or shape_in(self._previous.options) == shape_in(self.layout.options):
            return
        shape = shape_directives(self.layout.primaries, self.layout.replicas)
        self._explicit = {**self._explicit, **shape}
        self.layout = replace(self.layout, options={**self.layout.options, **shape})
        for client in self.clients.values():
            client.call("CONFIG", "SET", *chain(*shape.items()))
        self._save_settings(self.node_dirs)

    def add(self, node_dir: NodeDir) -> None:
        """Counts a node among the members in the directory, unless it is one already."""
        address = (HOST, node_dir.port)
        if address not in self.clients:
            self.node_dirs.append(node_dir)
            self.clients[address] = self._connect(node_dir)
            self.members.removed = [each for each in self.members.removed if each != node_dir]

    def discard(self, port: int) -> None:
        """Stops a node that has left the cluster, and deletes the files that `up` and the node have made."""
        known = (*self.node_dirs, *self.members.removed, NodeDir(self.folder / str(port), port))
        node_dir = next(each for each in known if each.port == port)
        if client := self.clients.pop((HOST, port), None):
            client.close()
        self._stop([node_dir])
        self.processes.pop(port, None)
        for listed in (self.node_dirs, self.members.removed):
            listed[:] = [each for each in listed if each != node_dir]
        named = [self.setting(node_dir, name) for name in _NAMED_FILES]
        names = {*_NODE_FILES, node_dir.log.name, node_dir.pidfile.name, "starling.lock", *named}
        companions = {self._nodes_conf(node_dir).name + suffix for suffix in _NODES_CONF_SUFFIXES}
        _delete([path for path in node_dir.folder.glob("*") if path.name in names | companions])
        with suppress(OSError):  # It stays if the user keeps other files there.
            node_dir.folder.rmdir()

    def _require_cluster_config(self, node_dirs: Sequence[NodeDir]) -> None:
        """Raises AdminError if a node has lost its nodes.conf, without which it would never rejoin."""
        for node_dir in node_dirs:
            file = self._nodes_conf(node_dir)
            # An included config file may give nodes.conf another name, and includes are not read here.
            if not file.exists() and not node_dir.saved("include"):
                raise AdminError(
                    f"{file} is missing, so the node at port {node_dir.port} cannot rejoin the cluster; "
                    'see "Replace a dead node" in docs/procedures/replace.md'
                )

    def start(self, node_dir: NodeDir, options: Mapping[str, str] | None = None) -> None:
        """Starts one node, which loads its data if it has any. `options` override all other settings."""
        files = self._tls_of(node_dir)
        tls = files.options(node_dir.port) if files else {}
        base = {**self.defaults(), **self._own(node_dir, self.layout.options)}
        # Do not override settings that the operator saved with CONFIG REWRITE or wrote into the config file.
        remaining = {name: value for name, value in base.items() if not node_dir.overrides(name)}
        if node_dir.saved("daemonize"):
            remaining["daemonize"] = "no"  # A daemon would have another pid than the one that we record.
        chosen = {**tls, **remaining, **self._own(node_dir, self._explicit), **(options or {})}
        has_port = self.layout.options.get(port_names(tls=self.layout.tls)[0], "0") != "0"
        if has_port and "protected-mode" not in self.layout.options:
            # Protected mode refuses all relayed clients. The value follows `bind` at every start, because
            # CONFIG REWRITE may have saved "no" while the node was still out of other hosts' reach.
            bind = chosen.get("bind", " ".join(node_dir.saved_args("bind")))
            is_protected = node_dir.saved("protected-mode").lower() == "yes" or not is_loopback_only(bind)
            chosen["protected-mode"] = "yes" if is_protected else "no"
        self.processes[node_dir.port] = start(node_dir, chosen, self._command)

    def defaults(self) -> dict[str, str]:
        """Returns the default directives for the nodes. The user's options and a node's config file override
        them.
        """
        timeout_ms = max(int(DEFAULTS["cluster-node-timeout"]), _TIMEOUT_MS_PER_NODE * len(self.layout.ports))
        return {**DEFAULTS, "cluster-node-timeout": str(timeout_ms)}

    def wait_until_serving(self, node_dir: NodeDir, *, timeout_s: float = _TIMEOUT_S) -> None:
        """Waits until a started node answers PING. Raises AdminError if it exits, rejects the password or
        times out.
        """
        process = self.processes[node_dir.port]
        wait_until_serving(
            self.client(node_dir),
            node_dir,
            lambda: process.poll() is not None,
            timeout_s=timeout_s,
            advice="(`up` takes the password from --password, --option requirepass=PASSWORD "
            "or REDISCLI_AUTH)",
            report=self._report,
        )

    def client(self, node_dir: NodeDir) -> Client:
        """Returns the connection to one node."""
        return self.clients[(HOST, node_dir.port)]

    def _wait_for_members(self, timeout_s: float) -> None:
        """Waits until the cluster is healthy, or as healthy as it gets without the members that we cannot
        start. The nodes then keep running, since it takes a running cluster to replace those members.
        """
        self.absent, self.problem = self._absent_members(), ""
        timeout_s += self._write_delay_s()
        followed = {own_view(client).primary_id for client in self.clients.values()} if self.absent else set()
        if any(member.id in followed for member in self.absent):
            reply = next(iter(self.clients.values())).call("CONFIG", "GET", "cluster-node-timeout")
            timeout_s = min(timeout_s, _FAILOVER_TIMEOUTS * max(int(reply[1]) / 1000, 1))
        try:
            if all(member.id in followed for member in self.absent if member.slots):
                wait_until_healthy(self.clients, timeout_s=timeout_s, report=self._report)
        except WaitTimeoutError as error:
            if not self.absent:
                raise
            self.problem = str(error)
        self.absent = self._absent_members() if self.absent else []
        if slots := sum(len(member.slots) for member in self.absent):
            self.problem = f"{slots} slots belong to members that do not answer"

    def _write_delay_s(self) -> float:
        """Returns how long restarted primaries refuse writes: one node timeout, with `cluster-write-acks`."""
        first = self.node_dirs[0]
        timeout_ms = self.setting(first, "cluster-node-timeout")
        has_acks = parse_write_acks(self.setting(first, "cluster-write-acks") or AUTO).is_on
        return int(timeout_ms) / 1000 if has_acks and timeout_ms.isdecimal() else 0

    def _absent_members(self) -> list[Member]:
        members = when_loaded(lambda: view(self.entry), self._report)
        ports = {node_dir.port for node_dir in self.node_dirs}
        others = [
            one for one in members if one.address in self.members.outside or one.address[1] not in ports
        ]
        return [one for one in others if "handshake" not in one.flags and not self._answers(one.address)]

    def _answers(self, address: Address) -> bool:
        try:
            with closing(Client(address, self.access)) as client, suppress(ServerError):
                client.call("PING")
        except UnreachableError:
            return False
        return True

    def down(self) -> int:
        """Stops every running node, including former members, and returns how many there were. Raises
        AdminError if one does not exit in time.
        """
        known = {node_dir.folder: node_dir for node_dir in (*running_nodes(self.folder), *self.node_dirs)}
        return self._stop(list(known.values()))

    def close(self) -> None:
        """Closes the connections to the nodes, which keep running."""
        for client in self.clients.values():
            client.close()

    def _stop(self, node_dirs: Sequence[NodeDir]) -> int:
        with signals_deferred():
            self.close()
            stopped = stop(node_dirs, report=self._report)
            for node_dir in node_dirs:
                if node_dir.port in self.processes:
                    self.processes[node_dir.port].wait()
        return len(stopped)


def _delete(paths: Sequence[Path]) -> None:
    for path in paths:
        if path.is_dir():
            shutil.rmtree(path)
        else:
            path.unlink(missing_ok=True)
    for folder in {path.parent for path in paths if path.parent.is_dir()}:
        sync_folder(folder)  # A nodes.conf that came back would be taken for a node.


def _suffixes(folder: Path) -> set[str]:
    return {each.suffix for each in folder.glob("*")}

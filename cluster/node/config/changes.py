"""Applies configuration directives to the running node, at startup and on CONFIG SET."""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol

from starling.cluster.engine.write_acks import WriteAcks
from starling.cluster.node.clients.ports import PORT_DIRECTIVES, ClientPorts, StartError
from starling.cluster.node.clients.registry import Clients
from starling.cluster.node.config.core_settings import update_settings
from starling.cluster.node.config.secret_sources import return_to_file
from starling.cluster.node.config.tls_files import TlsFiles, TlsHost
from starling.cluster.node.persistence.parts import Persistence
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS, error_text
from starling.cluster.node.runtime.service import Service
from starling.cluster.spec.options import SECRET_FILES

DESCRIPTORS_RESERVED = 32
"""The number of file descriptors needed in addition to maxclients, for files, the cluster bus and outgoing
connections.
"""

_CLIENT_LIMITS = frozenset(
    (
        "proto-max-bulk-len",
        "client-query-buffer-limit",
        "client-output-buffer-limit",
        "maxmemory-clients",
        "maxmemory",
    )
)
_CORE_DIRECTIVES = frozenset(
    (
        "port",
        "tls-port",
        "tls-cluster",
        "tls-replication",
        "appendonly",
        "appendfsync",
        "availability-zone",
        "replica-priority",
    )
)


class ConfigHost(TlsHost, Protocol):
    """The components of a node that configuration changes affect."""

    service: Service
    write_acks: WriteAcks
    persistence: Persistence
    clients: Clients
    ports: ClientPorts


class ConfigChanges:
    """Passes changed directives on to the components that use them."""

    def __init__(self, host: ConfigHost, on_applied: Callable[[], None]) -> None:
        self._host = host
        self._on_applied = on_applied
        self._tls = TlsFiles(host)
        self._secret_paths = {name: host.options.value(option) for name, option in SECRET_FILES.items()}

    def begin_tls(self) -> None:
        """Loads the TLS certificates and keys if TLS is enabled. Raises StartError."""
        if not self._tls.load():
            raise StartError("Failed to configure TLS. Check logs for more info.")

    def reload_tls(self) -> None:
        """Reloads the TLS files if `tls-auto-reload-interval` has passed. On failure the old ones stay."""
        self._tls.tick()

    def apply(self, name: str) -> None:
        """Applies a directive after CONFIG SET has changed it. Raises OSError if, for example, the new port
        or directory is unavailable; the old one then stays in use.
        """
        if self._host.cluster is not None:
            self._host.cluster.data_proof.apply_settings(leaves_folder=name == "dir")
        if name in SECRET_FILES:
            self._keep_secret_file(name)
        self._apply(name)
        self._on_applied()
        self._host.server.replication.note_settings()

    def _keep_secret_file(self, name: str) -> None:
        """Keeps a secret's file in charge if CONFIG SET only applies what that file now holds."""
        host, options, path = self._host, self._host.options, self._secret_paths[name]
        is_detached = path and not options.is_external(name)
        if is_detached and return_to_file(options, name, host.world.files, path) and name == "requirepass":
            host.server.users.require_password(options.requirepass, is_external=True)
        self._secret_paths[name] = options.value(SECRET_FILES[name])

    def _apply(self, name: str) -> None:
        host, options = self._host, self._host.options
        if name == "dir":
            host.persistence.claims.enter_dir()
        elif name in ("dbfilename", "save", "appendonly"):
            host.persistence.claims.update()
        if name in ("loglevel", "log-format", "log-timestamp-format", "hide-user-data-from-log"):
            host.log.configure(options)
        elif name == "appendonly":
            if options.appendonly:
                host.persistence.aof_rewriter.switch_on()
                host.server.replication.is_enabling_aof = True
            else:
                host.persistence.aof_rewriter.switch_off()
        elif name == "appendfsync":
            host.persistence.aof.policy_changed()
        elif name in ("save", "stop-writes-on-bgsave-error"):
            host.persistence.rdb.update_write_refusal()
        elif name == "dir":
            host.persistence.aof_rewriter.dir_changed()
        elif name == "tcp-keepalive":
            host.world.keepalive_s = options.tcp_keepalive
        elif name == "bind-source-addr":
            host.world.source_host = options.bind_source_addr
        elif name == "maxclients":
            self._reserve_descriptors()
        elif name.startswith("oom-score-adj"):
            if not self.adjust_oom_score():
                raise OSError("Failed to apply new oom_score_adj configuration, check server logs.")
        elif name in _CLIENT_LIMITS:
            host.clients.update_limits()
        elif name == "watchdog-period":
            host.world.arm_watchdog(options.watchdog_period)
        self._apply_to_network(name)
        host.service.option_changed(name)

    def _apply_to_network(self, name: str) -> None:
        host, cluster = self._host, self._host.cluster
        if conflict := host.options.standalone_conflict():
            raise OSError(conflict)
        self._tls.option_changed(name)
        if name in PORT_DIRECTIVES or name == "bind":
            host.ports.move(name)
        if name in ("cluster-secret", "tls-cluster") and cluster is not None:
            cluster.bus.set_secrets(host.options.cluster_secret, by_tls=host.options.tls_cluster)
            cluster.standalone.reauthenticate()
        if name == "cluster-link-sendbuf-limit" and cluster is not None:
            cluster.bus.set_sendbuf_limit(host.options.cluster_link_sendbuf_limit)
        if cluster is not None and host.options.bus_port() != cluster.bus_port:
            # The bus keeps the port that peers know. Pinning cluster-port lets CONFIG REWRITE preserve it
            # across a restart too.
            host.options.cluster_port = cluster.bus_port
        if name.startswith(("cluster-", "standalone-", "sentinel-")) or name in _CORE_DIRECTIVES:
            if cluster is not None:
                update_settings(cluster.core.settings, host.options, cluster.bus_port)
                cluster.core.settings_changed(host.world.now_ms())
            # Apply at once: a client that has just enabled write acks relies on them for its next request.
            host.write_acks.tick(host.world.now_ms())

    def _reserve_descriptors(self) -> None:
        """Raises the descriptor limit to fit maxclients. Raises OSError if the system does not allow that."""
        wanted = self._host.options.maxclients + DESCRIPTORS_RESERVED
        possible = self._host.world.allow_descriptors(wanted)
        if possible < wanted:
            raise OSError(
                "The operating system is not able to handle the specified number of clients, try with "
                f"{possible - DESCRIPTORS_RESERVED}"
            )

    def adjust_oom_score(self) -> bool:
        """Applies oom-score-adj and returns whether it succeeded. Lowering the score needs a privilege."""
        options, world = self._host.options, self._host.world
        mode, values = options.oom_score_adj, [int(value) for value in options.oom_score_adj_values]
        own = values[0] if options.replicaof is None else values[1]
        try:
            if mode == "no":
                world.restore_oom_score()
            else:
                world.set_oom_score(own, values[2], is_relative=mode != "absolute")
        except RESOURCE_ERRORS as error:
            self._host.log("warning", f"Unable to write oom_score_adj: {error_text(error)}")
            return False
        return True

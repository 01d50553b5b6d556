"""What the process does about its options: at the start, and when CONFIG SET changes one."""

from __future__ import annotations

from typing import Protocol

from starling.cluster.core.core import Core
from starling.cluster.core.settings import Settings
from starling.cluster.engine.write_acks import WriteAcks
from starling.cluster.node.bus.bus import Bus
from starling.cluster.node.clients.connections import Clients
from starling.cluster.node.clients.ports import ClientPorts, StartError
from starling.cluster.node.driver import update_settings
from starling.cluster.node.errors import RESOURCE_ERRORS, error_text
from starling.cluster.node.log import Log
from starling.cluster.node.persistence.aof_rewrite import Rewriter
from starling.cluster.node.persistence.rdb import RdbPersistence
from starling.cluster.node.world import TlsError, World
from starling.cluster.spec.options import Options

DESCRIPTORS_RESERVED = 32
"""For what is not a client: files, the bus, our own connections."""

_CLIENT_LIMITS = frozenset(
    (
        "proto-max-bulk-len",
        "client-query-buffer-limit",
        "client-output-buffer-limit",
        "maxmemory-clients",
        "maxmemory",
    )
)
_TOLD_TO_CORE = frozenset(("port", "tls-port", "tls-cluster", "tls-replication", "appendonly", "appendfsync"))


class ChangingHost(Protocol):
    """What has to follow the options."""

    world: World
    log: Log
    options: Options
    settings: Settings
    bus_port: int
    core: Core | None
    bus: Bus | None
    write_acks: WriteAcks
    rdb: RdbPersistence
    aof_rewriter: Rewriter
    clients: Clients
    ports: ClientPorts


class Changes:
    """Has the parts of a node follow its options."""

    def __init__(self, host: ChangingHost) -> None:
        self._host = host

    def begin_tls(self) -> None:
        """Reads certificates and keys, where they are to be used. Raises StartError."""
        if not self._use_tls():
            raise StartError("Failed to configure TLS. Check logs for more info.")

    def _use_tls(self) -> bool:
        """Whether new connections can go by the options now; why they can't is in the log."""
        options = self._host.options
        if options.tls_port or options.tls_replication or options.tls_cluster:
            try:
                self._host.world.use_tls(options)
            except TlsError as error:
                self._host.log("warning", str(error))
                return False
        return True

    def apply(self, name: str) -> None:
        """CONFIG SET. Raises OSError when a port or a folder cannot be had; the old one is then kept."""
        host, options = self._host, self._host.options
        if name == "loglevel":
            host.log.level = options.loglevel
        elif name == "appendonly":
            if options.appendonly:
                host.aof_rewriter.switch_on()
            else:
                host.aof_rewriter.switch_off()
        elif name in ("save", "stop-writes-on-bgsave-error"):
            host.rdb.refuse_writes()
        elif name == "dir":
            options.dir = host.world.files.enter(options.dir)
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

    def _apply_to_network(self, name: str) -> None:
        host = self._host
        if name.startswith("tls-") and not self._use_tls():
            raise OSError("Unable to update TLS configuration. Check server logs.")
        if name in ("port", "tls-port", "metrics-port", "bind"):
            host.ports.move(name)
        if name in ("cluster-secret", "tls-cluster") and host.bus is not None:
            host.bus.trust(host.options.cluster_secret, by_tls=host.options.tls_cluster)
        if name == "cluster-link-sendbuf-limit" and host.bus is not None:
            host.bus.sendbuf_limit = host.options.cluster_link_sendbuf_limit
        if name.startswith("tls-") and host.options.tls_cluster and host.bus is not None:
            host.bus.authenticate_anew()
        if host.bus is not None and host.options.bus_port() != host.bus_port:
            # The bus stays where the others know it, and by CONFIG REWRITE after a restart as well.
            host.options.cluster_port = host.bus_port
        if name.startswith("cluster-") or name in _TOLD_TO_CORE:
            update_settings(host.settings, host.options, host.bus_port)
            if host.core is not None:
                host.core.settings_changed(host.world.now_ms())
            # From the next request on: who has asked for a promise counts on it.
            host.write_acks.tick(host.world.now_ms())

    def _reserve_descriptors(self) -> None:
        """A client is a descriptor. Raises OSError where the system does not allow so many."""
        wanted = self._host.options.maxclients + DESCRIPTORS_RESERVED
        possible = self._host.world.allow_descriptors(wanted)
        if possible < wanted:
            raise OSError(
                "The operating system is not able to handle the specified number of clients, try with "
                f"{possible - DESCRIPTORS_RESERVED}"
            )

    def adjust_oom_score(self) -> bool:
        """Whether it could be done: to be ended later than others takes a privilege."""
        options, world = self._host.options, self._host.world
        way, values = options.oom_score_adj, [int(word) for word in options.oom_score_adj_values]
        own = values[0] if options.replicaof is None else values[1]
        try:
            if way == "no":
                world.restore_oom_score()
            else:
                world.set_oom_score(own, values[2], is_relative=way != "absolute")
        except RESOURCE_ERRORS as error:
            self._host.log("warning", f"Unable to write oom_score_adj: {error_text(error)}")
            return False
        return True

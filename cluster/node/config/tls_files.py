"""Loads the TLS files: at startup, on CONFIG SET and every `tls-auto-reload-interval`."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

from starling.cluster.core.core import Core
from starling.cluster.node.persistence.aof.data_proof import DataProof
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import TlsError, World
from starling.cluster.server.server import Server
from starling.cluster.spec.options import ServerOptions

if TYPE_CHECKING:
    from starling.cluster.node.bus.bus import Bus
    from starling.cluster.node.standalone.port import StandalonePort

RETRY_MS = 10_000
"""Refused files are tried again at least this often, because a certificate may just not be valid yet."""

ROLLOUT_MS = 10_000
"""If this node's CA and certificate are replaced in one step, how long the other nodes get to load theirs.
After an automatic reload, they get two `tls-auto-reload-interval`s more.
"""


class Cluster(Protocol):
    """The ClusterParts that directives affect. They are built later, because they apply shared directives."""

    core: Core
    bus: Bus
    bus_port: int
    standalone: StandalonePort
    data_proof: DataProof


class TlsHost(Protocol):
    world: World
    log: Log
    options: ServerOptions
    server: Server

    @property
    def cluster(self) -> Cluster | None: ...


class TlsFiles:
    """Schedules reloads, reports refused files, and makes peers authenticate again once a CA is removed."""

    def __init__(self, host: TlsHost) -> None:
        self._host = host
        self._loaded_ms = 0
        self._error = ""

    def load(self) -> bool:
        """Applies the tls-* directives to new connections. Logs the reason and returns False on failure."""
        try:
            self._load(is_automatic=False)
        except TlsError as error:
            self._host.log("warning", str(error))
            return False
        return True

    def option_changed(self, name: str) -> None:
        """Raises OSError if the directive concerns TLS and cannot be applied."""
        # Turning off the reloads must not load the files that they have refused.
        is_tls = name.startswith("tls-") and name != "tls-auto-reload-interval"
        if (is_tls or name.endswith("-tls-port")) and not self.load():
            raise OSError("Unable to update TLS configuration. Check server logs.")

    def tick(self) -> None:
        interval_ms = self._host.options.tls_auto_reload_interval * 1000
        if self._error:
            interval_ms = min(interval_ms or RETRY_MS, RETRY_MS)
        if interval_ms and self._host.world.now_ms() - self._loaded_ms >= interval_ms:
            try:
                self._load(is_automatic=True)
            except TlsError as error:
                self._report(str(error), "This node keeps")

    def _load(self, *, is_automatic: bool) -> None:
        world, options = self._host.world, self._host.options
        self._loaded_ms = world.now_ms()
        has_tls_port = options.tls_port or options.cluster_external_tls_port or options.sentinel_tls_port
        has_tls_port = has_tls_port or options.standalone_tls_port or options.standalone_replica_tls_port
        if not (has_tls_port or options.tls_replication or options.tls_cluster):
            self._report("")
            return
        change = world.use_tls(options, is_automatic=is_automatic)
        self._report(change.bus_error, "The cluster bus keeps")
        if change.rejects_previous:
            delay_ms = ROLLOUT_MS + (2000 * options.tls_auto_reload_interval if is_automatic else 0)
            self._host.log(
                "warning",
                f"The TLS CA was replaced. Nodes with the previous one are cut off in {delay_ms // 1000} s.",
            )
            world.call_at(world.now_ms() + delay_ms, self._reauthenticate)
        elif change.removes_ca:
            self._reauthenticate()

    def _report(self, error: str, who_keeps: str = "") -> None:
        if error == self._error:
            return
        self._error = self._host.server.tls_reload_error = error
        if error:
            self._host.log(
                "warning", f"{who_keeps} the previous TLS certificates until the new files work: {error}"
            )
        else:
            self._host.log("notice", "The TLS files work again, and are in use.")

    def _reauthenticate(self) -> None:
        if self._host.cluster is not None:
            self._host.cluster.bus.reauthenticate()
            self._host.cluster.standalone.reauthenticate()

"""Why a handshake has failed, for the client to read.

OpenSSL says it in an alert (certificate required, unknown authority, expired), but uvloop closes a connection
without sending what is left. redis-cli would then die of SIGPIPE without a word.
"""

from __future__ import annotations

import ssl
from contextvars import ContextVar
from typing import Any

from starling.cluster.node.os.tls_buffers import HANDSHAKES, BufferedContext

ALERTS: ContextVar[list[bytes]] = ContextVar("alerts")
"""Set by whoever welcomes a connection: gets its alert, if there comes to be one."""


class _Alerting(ssl.SSLObject):
    outgoing: ssl.MemoryBIO
    alerts: list[bytes]

    def do_handshake(self) -> None:
        try:
            super().do_handshake()
        except (ssl.SSLWantReadError, ssl.SSLWantWriteError):
            raise
        except ssl.SSLError:
            self.alerts.append(self.outgoing.read())
            raise
        HANDSHAKES.discard(self)


class AlertingContext(BufferedContext):
    """For connections that come to us."""

    sslobject_class = _Alerting

    def wrap_bio(self, incoming: ssl.MemoryBIO, outgoing: ssl.MemoryBIO, *args: Any, **options: Any) -> Any:
        made = super().wrap_bio(incoming, outgoing, *args, **options)
        assert isinstance(made, _Alerting)
        made.outgoing, made.alerts = outgoing, ALERTS.get()
        HANDSHAKES.add(made)
        return made

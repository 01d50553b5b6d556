"""Helpers for client addresses, and the error that protected mode sends to remote clients."""

from __future__ import annotations

PROTECTED_MODE_ERROR = (
    b"-DENIED Redis is running in protected mode because protected mode is enabled and no password is "
    b"set for the default user. In this mode connections are only accepted from the loopback interface. "
    b"If you want to connect from external computers to Redis you may adopt one of the following "
    b"solutions: 1) Just disable protected mode sending the command 'CONFIG SET protected-mode no' from "
    b"the loopback interface by connecting to Redis from the same host the server is running, however "
    b"MAKE SURE Redis is not publicly accessible from internet if you do so. This change lasts through "
    b"restarts. 2) Alternatively you can just disable the protected mode by editing the "
    b"Redis configuration file, and setting the protected mode option to 'no', and then restarting the "
    b"server. 3) If you started the server manually just for testing, restart it with the '--protected-"
    b"mode no' option. 4) Setup a an authentication password for the default user. NOTE: You only need "
    b"to do one of the above things in order for the server to start accepting connections from the "
    b"outside.\r\n"
)
RELAYED_PROTECTED_MODE_ERROR = (
    PROTECTED_MODE_ERROR.rstrip()
    + b" This connection was relayed to the primary by another node, so it does not count as local.\r\n"
)


def format_address(address: tuple[str, int]) -> str:
    """Formats an address as in CLIENT LIST."""
    host, port = address
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def is_local(address: tuple[str, int]) -> bool:
    """Whether an address is a loopback address or a Unix socket, which has port 0."""
    host, port = address
    return not port or host.startswith("127.") or host == "::1"

"""Tells systemd or upstart that the node is ready, and detaches a node that runs as a daemon.

Source: sd_notify(3). The protocol is one datagram per message, so it needs no libsystemd.
"""

from __future__ import annotations

import os
import signal
import socket

from starling.cluster.node.os.descriptors import RESERVE
from starling.cluster.node.os.system import fork
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS, error_text
from starling.cluster.node.runtime.log import Log

_SEND_TIMEOUT_S = 5.0


def find_supervisor(wanted: str, log: Log) -> str:
    """Returns "systemd", "upstart" or "no" for a value of the `supervised` directive.

    Under upstart, it stops the process, which is the signal that upstart's `expect stop` waits for.
    """
    has_systemd, has_upstart = bool(os.environ.get("NOTIFY_SOCKET")), "UPSTART_JOB" in os.environ
    if wanted == "auto":
        wanted = "upstart" if has_upstart else "systemd" if has_systemd else "no"
    if wanted == "upstart":
        if not has_upstart:
            log("warning", "upstart supervision requested, but UPSTART_JOB not found!")
            return "no"
        log("notice", "supervised by upstart, will stop to signal readiness.")
        signal.raise_signal(signal.SIGSTOP)
        del os.environ["UPSTART_JOB"]
    elif wanted == "systemd":
        if not has_systemd:
            log("warning", "systemd supervision error: NOTIFY_SOCKET not found!")
            return "no"
        log(
            "notice",
            "Supervised by systemd. Please make sure you set appropriate values for TimeoutStartSec and "
            "TimeoutStopSec in your service unit.",
        )
    return wanted


def notify_systemd(log: Log, message: str) -> None:
    """Sends a message such as READY=1 to systemd. A failure is only logged."""
    address = os.environ["NOTIFY_SOCKET"]
    try:
        with RESERVE.open(lambda: socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)) as sock:
            sock.settimeout(_SEND_TIMEOUT_S)
            # A leading @ stands for the null byte of an abstract socket's name.
            sock.connect("\0" + address[1:] if address.startswith("@") else address)
            sock.send(f"{message}\n".encode())
    except RESOURCE_ERRORS as error:
        log("warning", f"systemd supervision error: sd_notify: {error_text(error)}")


def become_daemon() -> None:
    """Forks and exits the parent. The child continues in a new session, detached from the terminal."""
    if fork():
        os._exit(0)
    os.setsid()
    null = os.open(os.devnull, os.O_RDWR)
    for descriptor in (0, 1, 2):
        os.dup2(null, descriptor)
    os.close(null)

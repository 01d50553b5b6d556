"""Identifies the local process behind a node, so that a signal is never sent to the wrong process."""

from __future__ import annotations

from contextlib import suppress

import psutil

from starling.tools.lib.client.connection import Address, Client

Process = psutil.Process
"""A handle on a local process. psutil remembers the process's start time, and sends no signal if another
program has reused the pid.
"""


def process_of(client: Client, pid: int) -> Process | None:
    """Returns the process `pid` if it owns the other end of the client's connection, and None otherwise.

    The pid that a node reports is not enough: it may belong to another host or container behind a forwarded
    port.
    """
    ends = client.ends()
    if ends is None:
        return None
    ours, theirs = ends
    try:
        process = Process(pid)
        for connection in process.net_connections("tcp"):
            if connection.raddr and (_plain(connection.laddr), _plain(connection.raddr)) == (theirs, ours):
                return process
    except psutil.Error, ValueError:
        return None
    return None


def paused_process_at(address: Address) -> Process | None:
    """Returns the process that listens on a local address, if it has been stopped with SIGSTOP."""
    host, port = address
    own = {each.address for of_device in psutil.net_if_addrs().values() for each in of_device}
    if host not in own and not host.startswith("127."):
        return None
    addresses = {(host, port), ("0.0.0.0", port), ("::", port)}
    # Ask each process, because on macOS only root may list the connections of the whole system.
    for process in filter(is_paused, psutil.process_iter()):
        with suppress(psutil.Error):
            sockets = process.net_connections("tcp")
            if any(one.status == psutil.CONN_LISTEN and tuple(one.laddr) in addresses for one in sockets):
                return process
    return None


def is_paused(process: Process | None) -> bool:
    """Whether the process has been stopped with SIGSTOP."""
    try:
        return process is not None and process.status() == psutil.STATUS_STOPPED
    except psutil.Error:
        return False


def _plain(address: tuple[str, int]) -> Address:
    """Strips the prefix with which an IPv6 socket reports IPv4 addresses."""
    return address[0].removeprefix("::ffff:"), address[1]

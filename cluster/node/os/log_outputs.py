"""The places that a node logs to: a file, which may be rotated at any time, and syslog."""

from __future__ import annotations

import contextlib
import os
import socket
import time
from pathlib import Path

from starling.cluster.node.os.descriptors import RESERVE, open_file
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS

_SEVERITIES = {"debug": 7, "verbose": 6, "notice": 5, "warning": 4}
_FACILITIES = {"user": 1} | {f"local{number}": 16 + number for number in range(8)}
_SYSLOG_WAIT_S = 0.1
_MACOS_SYSLOG = "/var/run/syslog"


def open_log(path: str, flags: int) -> int:
    """An `opener` for the log. Errors may quote keys and values, so only the owner and the group, as for a
    log shipper, can read a new file.
    """
    return open_file(path, flags, 0o640)


def follow_rotation(path: str, descriptor: int) -> None:
    """Reopens a log file under the same descriptor if it was renamed or deleted.

    redis-server opens its log for each line, so logrotate configurations for it send no signal. If the new
    file cannot be created, the old one stays in use.
    """
    with contextlib.suppress(*RESOURCE_ERRORS):
        with contextlib.suppress(FileNotFoundError):
            if os.path.samestat(Path(path).stat(), os.fstat(descriptor)):
                return
        reopened = open_log(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT)
        os.dup2(reopened, descriptor, inheritable=False)
        os.close(reopened)


class Syslog:
    """Sends log lines to the local syslog daemon, in the format of syslog(3).

    Unlike syslog(3), it drops lines if the daemon stops reading, because a blocked node would be failed over.
    """

    def __init__(self, path: str, ident: str, facility: str) -> None:
        self._path = path or (_MACOS_SYSLOG if Path(_MACOS_SYSLOG).is_socket() else "/dev/log")
        self._ident = ident
        self._facility = _FACILITIES[facility]
        self._is_stalled = False

    def send(self, level: str, text: str) -> None:
        """Sends one line. It connects each time, so that a restart of the daemon loses nothing."""
        priority = self._facility * 8 + _SEVERITIES[level]
        line = f"<{priority}>{time.ctime()[4:19]} {self._ident}[{os.getpid()}]: {text}"
        try:
            with RESERVE.open(lambda: socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)) as sock:
                # A short wait lets a burst of lines through a small socket queue.
                sock.settimeout(0 if self._is_stalled else _SYSLOG_WAIT_S)
                sock.connect(self._path)
                sock.send(line.encode(errors="backslashreplace"))
        except RESOURCE_ERRORS:
            self._is_stalled = True
        else:
            self._is_stalled = False

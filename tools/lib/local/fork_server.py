"""Starts nodes quickly by forking them from a process that has already imported the server.

The fork server has no threads, event loop or connections, because a forked child could not use them. It exits
with the process that started it, and its nodes keep running. The only difference from nodes started
separately is that forked nodes share the seed of Python's string hash.
"""

from __future__ import annotations

import atexit
import gc
import json
import os
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from threading import Lock
from typing import TYPE_CHECKING, Any, Protocol

import psutil

from starling.cluster.node.os.system import CAN_FORK_WITHOUT_EXEC, fork

if TYPE_CHECKING:
    from starling.tools.lib.local.node_dir import NodeDir

CAN_FORK = CAN_FORK_WITHOUT_EXEC
"""Nodes are forked only on Linux, because macOS system libraries may crash in a forked process."""
_POLL_S = 0.002


class Process(Protocol):
    """The part of subprocess.Popen's interface that is used to manage a node. ForkedNode implements it
    too.
    """

    @property
    def pid(self) -> int: ...

    @property
    def returncode(self) -> Any: ...

    def poll(self) -> int | None: ...

    def wait(self) -> int: ...

    def send_signal(self, sig: int) -> None: ...


class ForkServer:
    """Starts and controls the fork server, a helper process that has already imported Starling and forks new
    nodes on request.
    """

    def __init__(self, environment: Mapping[str, str]) -> None:
        self._lock = Lock()
        self._process = subprocess.Popen(
            # Without -P, a random.py in the current directory would shadow the standard library's module.
            [sys.executable, "-P", "-m", __name__],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            env=environment,
            start_new_session=True,  # Keep our Ctrl-C from reaching it.
        )
        self._owner_pid = os.getpid()
        atexit.register(self.close)

    def send(self, request: object) -> Any:
        """Sends a JSON request to the fork server process and returns its reply. Raises BrokenPipeError if
        that process has exited.
        """
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        with self._lock:
            try:
                self._process.stdin.write(json.dumps(request).encode() + b"\n")
                self._process.stdin.flush()
                reply = self._process.stdout.readline()
            except BaseException:
                # After Ctrl-C, the unread reply would be mistaken for the reply to the next request.
                self._process.kill()
                self._process.wait()
                raise
        if not reply:
            raise BrokenPipeError
        return json.loads(reply)

    def start(self, args: Sequence[str], node_dir: NodeDir) -> ForkedNode:
        """Forks a node in its own session, as if the command `args` had been run. Raises BrokenPipeError if
        the fork server has exited.
        """
        paths = (node_dir.folder, node_dir.log, node_dir.pidfile)
        return ForkedNode(self, self.send([args, *(str(path.absolute()) for path in paths)]))

    def has_ended(self) -> bool:
        """Whether the fork server has exited. Unless close() was called, an exit means that it was killed."""
        return self._process.poll() is not None

    def close(self) -> None:
        """Stops the fork server. Its nodes keep running."""
        atexit.unregister(self.close)
        if os.getpid() == self._owner_pid:
            with suppress(BrokenPipeError), self._process:
                # Closing its stdin is not enough while a forked child of ours has inherited the pipe.
                self._process.kill()


class ForkedNode:
    """A node process that is a child of the fork server, so its exit code has to be requested from there."""

    def __init__(self, server: ForkServer, pid: int) -> None:
        self.pid = pid
        self.returncode: int | None = None
        self._server = server
        self._lock = Lock()

    def poll(self) -> int | None:
        """Returns the exit code, the negated number of the fatal signal, or None while the node is
        running.
        """
        with self._lock:
            if self.returncode is None:
                try:
                    self.returncode = self._server.send(self.pid)
                except BrokenPipeError:
                    self.returncode = _poll_orphan(self.pid)
            return self.returncode

    def wait(self) -> int:
        """Waits for the node to exit, and returns the same code as poll()."""
        while (code := self.poll()) is None:
            time.sleep(_POLL_S)
        return code

    def send_signal(self, sig: int) -> None:
        """Sends a signal, unless the node has already exited."""
        if self.poll() is None:
            os.kill(self.pid, sig)


def _poll_orphan(pid: int) -> int | None:
    """Returns None if the process is still running, and 0 if it has exited.

    It is used for a node whose parent, the fork server, is gone, so the real exit code is lost. subprocess
    also reports 0 in that case.
    """
    try:
        return 0 if psutil.Process(pid).status() == psutil.STATUS_ZOMBIE else None
    except psutil.Error:
        return 0


def serve() -> list[str]:
    """Runs the fork server's loop, which answers two kinds of request from stdin.

    - [command, directory, log file, pidfile] forks a node. The reply is the node's pid.
    - A pid asks for that node's exit code. The reply is null while the node runs.

    In each forked child, this function returns the command to run. In the fork server itself, it returns an
    empty list when stdin is closed.
    """
    while line := sys.stdin.readline():
        request = json.loads(line)
        if isinstance(request, list):
            args, folder, log, pidfile = request
            # Change directory before forking, because NodeDir.pid() recognises a node by its working
            # directory.
            os.chdir(folder)
            reply: int | None = fork()
            if not reply:
                _detach(log)
                return list(args)
            # The requester may have been killed while it waited, and `down` must still find the node.
            with suppress(OSError):
                Path(pidfile).write_text(f"{reply}\n")
        else:
            pid, status = os.waitpid(request, os.WNOHANG)
            reply = os.waitstatus_to_exitcode(status) if pid else None
        print(json.dumps(reply), flush=True)
    return []


def _detach(log: str) -> None:
    """Detaches a forked node from its parent's session, and redirects its output to the log file."""
    os.setsid()
    for target, path, flags in (
        (0, os.devnull, os.O_RDONLY),
        (1, log, os.O_WRONLY | os.O_APPEND | os.O_CREAT),
    ):
        descriptor = os.open(path, flags, 0o640)
        os.dup2(descriptor, target)
        os.close(descriptor)
    os.dup2(1, 2)


def main() -> int:
    """Runs the fork server. In each forked child it runs the node instead. Returns the exit code."""
    # Imported before forking, so that all nodes share the loaded modules.
    from starling.cluster.core import command_dispatch, message_dispatch  # noqa: F401
    from starling.cluster.node import cluster_parts  # noqa: F401
    from starling.cluster.node.config.file import read_command_line
    from starling.cluster.node.lifecycle.os_service import TITLE
    from starling.cluster.node.os.title import set_title
    from starling.cluster.node.process import main as node_main

    gc.freeze()  # Otherwise garbage collection would write to the memory pages that the nodes share.
    args = serve()
    if not args:
        return 0
    # DEBUG RESTART re-executes the node with these arguments.
    sys.orig_argv = args
    sys.argv = [str(Path(__file__).parents[2] / "cli.py"), *args[args.index("node") :]]
    set_title(TITLE if read_command_line(sys.argv[2:]).has_secret() else " ".join(args))
    return node_main(sys.argv[2:])


if __name__ == "__main__":
    sys.exit(main())

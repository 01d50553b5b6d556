"""Starts nodes as copies of one process that has loaded all that a node needs.

That process has no threads, no event loop and no connections, which copies could not use. It ends with who
has started it; its nodes go on then. They differ from nodes that were started one by one in one thing: they
share the seed of Python's hashes of strings.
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
from typing import Any, Protocol

CAN_FORK = sys.platform == "linux"
"""Libraries of macOS may crash in a process that was forked."""
_POLL_S = 0.002


class Process(Protocol):
    """A node's process, however it was started: what we use of subprocess.Popen."""

    @property
    def pid(self) -> int: ...

    @property
    def returncode(self) -> Any: ...

    def poll(self) -> int | None: ...

    def wait(self) -> int: ...

    def send_signal(self, sig: int) -> None: ...


class ForkServer:
    """The process that forks, from now until close()."""

    def __init__(self, environment: Mapping[str, str]) -> None:
        self._lock = Lock()
        self._process = subprocess.Popen(
            # Without -P, a random.py in the user's folder would be taken for Python's.
            [sys.executable, "-P", "-m", __name__],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            env=environment,
            start_new_session=True,  # it does not hear our Ctrl-C
        )
        atexit.register(self.close)

    def ask(self, request: object) -> Any:
        """What serve() answers. Raises BrokenPipeError when the process has ended."""
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        with self._lock:
            try:
                self._process.stdin.write(json.dumps(request).encode() + b"\n")
                self._process.stdin.flush()
                reply = self._process.stdout.readline()
            except BaseException:
                # After Ctrl-C, an answer that nobody has read would be taken for that to the next request.
                self._process.kill()
                self._process.wait()
                raise
        if not reply:
            raise BrokenPipeError
        return json.loads(reply)

    def start(self, args: Sequence[str], folder: Path, log: Path) -> ForkedNode:
        """Starts a node in a session of its own, as this command would. Raises BrokenPipeError."""
        return ForkedNode(self, self.ask([args, str(folder.absolute()), str(log.absolute())]))

    def has_ended(self) -> bool:
        """Whether somebody has killed it."""
        return self._process.poll() is not None

    def close(self) -> None:
        """Ends the process; its nodes go on."""
        atexit.unregister(self.close)
        with suppress(BrokenPipeError), self._process:
            pass  # it ends with its input


class ForkedNode:
    """A Process that is the fork server's child, not ours."""

    def __init__(self, server: ForkServer, pid: int) -> None:
        self.pid = pid
        self.returncode: int | None = None
        self._server = server
        self._lock = Lock()

    def poll(self) -> int | None:
        """The exit code, or minus the signal that has ended it; None while it runs."""
        with self._lock:
            if self.returncode is None:
                try:
                    self.returncode = self._server.ask(self.pid)
                except BrokenPipeError:
                    self.returncode = _code_of_an_orphan(self.pid)
            return self.returncode

    def wait(self) -> int:
        """The same, once it has ended."""
        while (code := self.poll()) is None:
            time.sleep(_POLL_S)
        return code

    def send_signal(self, sig: int) -> None:
        """Does nothing when it has ended."""
        if self.poll() is None:
            os.kill(self.pid, sig)


def _code_of_an_orphan(pid: int) -> int | None:
    """0 when it has ended: nobody can tell any more, and subprocess says so too."""
    try:
        Path(f"/proc/{pid}/exe").readlink()  # a zombie has none
    except OSError:
        return 0
    return None


def serve() -> list[str]:
    """Answers requests until there are no more: a command, a folder and a log start a node there, and its pid
    is the answer; that to a pid is the exit code. Returns in each new node too, with its command."""
    while line := sys.stdin.readline():
        request = json.loads(line)
        if isinstance(request, list):
            args, folder, log = request
            os.chdir(folder)  # a node is known by its folder, from its first moment
            reply: int | None = os.fork()
            if not reply:
                _settle(log)
                return list(args)
        else:
            pid, status = os.waitpid(request, os.WNOHANG)
            reply = os.waitstatus_to_exitcode(status) if pid else None
        print(json.dumps(reply), flush=True)
    return []


def _settle(log: str) -> None:
    """A new process leaves all that it has of its parent."""
    os.setsid()
    for target, path, flags in (
        (0, os.devnull, os.O_RDONLY),
        (1, log, os.O_WRONLY | os.O_APPEND | os.O_CREAT),
    ):
        descriptor = os.open(path, flags, 0o666)
        os.dup2(descriptor, target)
        os.close(descriptor)
    os.dup2(1, 2)


def main() -> int:
    """Returns the exit code of the fork server, and of each node."""
    from setproctitle import getthreadtitle, setproctitle, setthreadtitle

    import starling.cluster.node.process  # noqa: F401 - what the copies need
    from starling.tools import cli

    gc.freeze()  # the collector would write to all that the copies share
    args = serve()
    if not args:
        return 0
    name = getthreadtitle()
    setproctitle(" ".join(args))
    setthreadtitle(name)  # `killall python` finds it by this
    # DEBUG RESTART starts it again by these.
    sys.orig_argv = args
    sys.argv = [cli.__file__, *args[args.index("node") :]]
    return cli.main()


if __name__ == "__main__":
    sys.exit(main())

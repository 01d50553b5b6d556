"""Runs one standalone node as a real process, for a Python program or its tests."""

from __future__ import annotations

import os
import shlex
import socket
from collections.abc import Mapping
from contextlib import suppress
from datetime import timedelta
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self

from starling.tools.lib.client.connection import Access
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.local.ports import free_port
from starling.tools.lib.local.processes import NODE_COMMAND, NodeDir
from starling.tools.lib.local.shared_state import command_passwords
from starling.tools.lib.local.tls import TlsFiles, tls_files
from starling.tools.testing.clients import AppClients
from starling.tools.testing.clock import Clock
from starling.tools.testing.event_log import EventLog
from starling.tools.testing.node import MisuseError, Node
from starling.tools.testing.options import Options
from starling.tools.testing.reset import Baseline
from starling.tools.testing.url import url_of
from starling.tools.testing.workspace import Workspace

if TYPE_CHECKING:
    from redis import Redis
    from redis.asyncio import Redis as AsyncRedis

_DEFAULTS = {"bind": HOST, "cluster-enabled": "no", "repl-diskless-sync-delay": "0", "save": ""}


class Server:
    """One node without cluster mode, on a free port and in a temporary folder unless those are given.

    Use it as a context manager, or call start() and stop(). Config directives go in `directives`, or in
    keyword arguments with underscores for hyphens: `Server(maxmemory_policy="allkeys-lru", appendonly=True)`.
    `server` names another program to run, such as redis-server. Invalid arguments raise ValueError.
    """

    host = HOST
    """The IP address that clients connect to."""

    def __init__(
        self,
        folder: str | os.PathLike[str] | None = None,
        *,
        port: int = 0,
        password: str = "",
        tls: bool = False,
        server: str = "",
        directives: Mapping[str, object] | None = None,
        **more: object,
    ) -> None:
        if not isinstance(directives, Mapping | None):
            raise MisuseError(f"directives must be a dict, not {directives!r}")
        given = {**(directives or {}), **more}
        wanted = str(given.pop("port", port))
        if not wanted.isdecimal() or int(wanted) > 65535:
            raise MisuseError(f"port must be an integer from 0 to 65535, not {wanted!r}")
        try:
            options = Options(password=password, tls=tls, server=server, directives=given)
        except ValueError as error:
            raise MisuseError(str(error)) from None
        self._settings = dict(options.directives)
        self._port = int(wanted)
        self._password = self._settings.get("requirepass", options.password)
        self._uses_tls = options.tls
        self._command = shlex.split(options.server) or NODE_COMMAND
        self._workspace = Workspace(folder, "node.log")
        self._node: Node | None = None
        self._baseline: Baseline | None = None
        self._log_start = 0
        self._clients = AppClients()
        self._clock = Clock(options)
        self.tls: TlsFiles | None = None
        """The certificate files, once a node with TLS has been started."""

    def __repr__(self) -> str:
        return f"<Server {self._port}>" if self._node else "<Server, not started>"

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def start(self) -> None:
        """Starts the node and waits until it replies. Raises AdminError, quoting its log, if it does not."""
        self._workspace.open()
        self._clock.offset_ms = self._log_start = 0
        try:
            self._port = self._port or _any_free_port()
            _require_unused(self._port)
            self.tls = tls_files(self.folder) if self._uses_tls else None
            stored = partial(command_passwords, [self.folder / self._settings.get("dbfilename", "dump.rdb")])
            access = Access(self._login(), self.tls.context() if self.tls else None, stored)
            self._node = Node(
                self.folder,
                HOST,
                self._port,
                self._command,
                self._directives,
                access,
                EventLog(),
                on_resumed=self._clock.catch_up,
            )
            self._node.start()
            self._node.wait_until_serving()
        except BaseException:
            self.stop()
            raise

    def stop(self) -> None:
        """Closes the clients from client(), stops the node and deletes a temporary folder. In the caller's
        own folder, the node first saves whatever its directives tell it to save at shutdown.
        """
        node, self._node, self._baseline = self._node, None, None
        try:
            self._clients.close()
            if node is not None and not self._workspace.is_temporary:
                with suppress(AdminError):  # A node that shuts down closes the connection without a reply.
                    node.resume()
                    node.admin.call("SHUTDOWN")
        finally:
            if node is not None:
                node.end()
            self._workspace.close()

    def reset(self) -> None:
        """Makes the server like a new one on the same port, and closes all connections to it.

        It keeps the process if it can verify the result, which takes a few milliseconds. The first call
        always replaces it. Raises ValueError for a server in the caller's own folder.
        """
        if not self._workspace.is_temporary:
            raise MisuseError("reset() deletes the server's files, so it needs a temporary folder")
        self._clients.close()
        if self.is_running and self._baseline is not None and self._baseline.restore():
            self._clock.offset_ms, self._log_start = 0, self._log_path().stat().st_size
            return
        self.stop()
        self.start()
        self._baseline = Baseline(self._started().admin, self.folder, self._log_path())

    def _login(self) -> tuple[str, ...]:
        return (self._password,) if self._password else ()

    def _directives(self, _address: str, port: int) -> Mapping[str, str]:
        found = _DEFAULTS | ({"requirepass": self._password} if self._password else {})
        found |= self._clock.directives()
        node_dir = NodeDir(self.folder, port)
        # `save ""` alone leaves the AOF off, without hiding one that the caller's folder already has.
        quick = {"appendfsync": "everysec"} | ({"appendonly": "no"} if self._settings.get("save") else {})
        found |= {name: value for name, value in quick.items() if not node_dir.overrides(name)}
        if node_dir.config.is_file():
            found.pop("enable-debug-command", None)  # The file may forbid it, or be rewritten with it.
        if self.tls:
            found |= {**self.tls.options(port), "tls-auth-clients": "optional"}
        return found | self._settings

    def _started(self) -> Node:
        if self._node is None:
            raise MisuseError("the server is not started: use it in a `with` block, or call start()")
        return self._node

    @property
    def port(self) -> int:
        """The port that clients connect to. It stays the same across restarts."""
        return self._port or self._started().port

    @property
    def folder(self) -> Path:
        """The node's working directory, which holds its log and data files."""
        return self._workspace.path

    @property
    def url(self) -> str:
        """The redis:// URL of the node, or rediss:// with TLS, for redis-py and other clients."""
        return url_of((self.host, self.port), self._login(), self.tls.ca_file if self.tls else None)

    @property
    def is_running(self) -> bool:
        """Whether the process is alive and not paused."""
        return self._node is not None and self._node.is_running

    def client(self, **options: Any) -> Redis:
        """Returns a new redis-py client. `options` are passed to Redis.from_url()."""
        self._started()
        return self._clients.plain(self.url, **options)

    def async_client(self, **options: Any) -> AsyncRedis:
        """Like client(), but for redis.asyncio. The client is closed at the latest with its event loop."""
        self._started()
        return self._clients.async_plain(self.url, **options)

    def advance(self, seconds: float | timedelta) -> None:
        """Moves the clock that commands see forward, until stop(). On return, the keys and fields that are
        due have expired, and blocked clients have timed out. A paused or dead node catches up later.

        Raises ValueError for a negative time, with another `server`, or with `enable-debug-command no`.
        """
        self._clock.advance(seconds, [self._started()])

    def log(self) -> str:
        """Returns what the node has logged since start() or reset()."""
        with self._log_path().open(errors="replace") as file:
            file.seek(self._log_start)
            return file.read()

    def _log_path(self) -> Path:
        output = NodeDir(self.folder, self._started().port).log
        return self.folder / (self._settings.get("logfile") or output)

    def kill(self) -> None:
        """Kills the process with SIGKILL, like a crash. Its files stay for restart()."""
        self._started().end()
        self._baseline = None

    def restart(self) -> None:
        """Kills the node if it is alive, starts it from its files on the same port, and waits until it
        replies. Raises AdminError if it does not start.
        """
        self.kill()
        _require_unused(self._port)
        self._started().restart()

    def pause(self) -> None:
        """Stops the process with SIGSTOP, like a hung machine: connections stay open but get no replies."""
        self._started().pause()

    def resume(self) -> None:
        """Resumes a paused process."""
        self._started().resume()


def _any_free_port() -> int:
    """Returns a port from this process's reserved range. If more processes run than there are ranges, as with
    pytest-xdist on a large machine, the kernel chooses one.
    """
    with suppress(AdminError):
        return free_port()
    with socket.socket() as probe:
        probe.bind((HOST, 0))
        return int(probe.getsockname()[1])


def _require_unused(port: int) -> None:
    """Raises AdminError if the port is taken. Otherwise another server's reply could pass for our node's."""
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((HOST, port))
        except OSError as error:
            raise AdminError(f"port {port} cannot be used: {error.strerror}") from error

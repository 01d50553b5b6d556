"""Keeps the source's Sentinels from promoting one of its replicas, which would accept writes again.

Their quorum is raised beyond reach. Unlike SENTINEL REMOVE, that lets clients find the source until the
switch, and a later run can work out the original value.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import closing, suppress
from typing import Any

from starling.tools.lib.client.connection import Access, Address, Client, ServerError, as_dict, info, show
from starling.tools.lib.errors import AdminError

QUORUM_RAISE = 1000
_HELLO = "__sentinel__:hello"
_LISTEN_S = 6.0
"""A Sentinel announces itself every two seconds."""


class Sentinels:
    """The Sentinels that monitor a server. `found` has the address of each, with its name for the server."""

    def __init__(self, access: Access, password: str | None) -> None:
        self.found: set[tuple[Address, str]] = set()
        self._access = access
        self._login = (password,) if password else access.login

    def discover(self, source: Client) -> None:
        """Raises AdminError unless every Sentinel answers, since any one of them could start a failover."""
        count, deadline_s = source.call("PUBSUB", "NUMSUB", _HELLO)[1], time.monotonic() + _LISTEN_S
        if count <= len(self.found):
            return
        with closing(Client(source.address, self._access)) as listener:
            listener.call("SUBSCRIBE", _HELLO)
            while len(self.found) < count and time.monotonic() < deadline_s:
                for _, _, hello in listener.receive(0.1):
                    host, port, _, _, name, *_ = hello.decode().split(",")
                    self.add((host, int(port)), name)
        if not self.found:
            raise AdminError(
                f"a client of the source subscribes to {_HELLO}, but no Sentinel announces itself"
            )

    def add(self, address: Address, name: str) -> None:
        """Adds a Sentinel and those that it knows."""
        if (address, name) not in self.found:
            others = self.call(address, "SENTINELS", name)
            self.found.add((address, name))
            for other in map(as_dict, others):
                self.add((other[b"ip"].decode(), int(other[b"port"])), name)

    def disarm(self, source: Client) -> None:
        """Raises AdminError if a failover has already begun."""
        self.discover(source)
        for address, name in self.found:
            self._change_quorum(address, name, lambda quorum: quorum + QUORUM_RAISE)
        run_id = info(source, "server")["run_id"].encode()
        for address, name in self.found:
            master = as_dict(self.call(address, "MASTER", name))
            if master[b"runid"] != run_id or b"failover" in master[b"flags"] or b"o_down" in master[b"flags"]:
                raise AdminError(f"the Sentinel {show(address)} is replacing the source, or has replaced it")

    def suspicion(self) -> str:
        """Names a Sentinel that may vote for a failover. One that has last seen the source as a replica can
        count it as down before its next INFO.
        """
        for address, name in self.found:
            with suppress(AdminError):
                master = as_dict(self.call(address, "MASTER", name))
                if b"s_down" in master[b"flags"] or master[b"role-reported"] != b"master":
                    return f"{show(address)} does not see the source as a working primary"
        return ""

    def rearm(self, report: Callable[[str], None]) -> None:
        for address, name in self.found:
            try:
                self._change_quorum(address, name, lambda quorum: quorum)
            except AdminError as error:
                report(f"warning: the quorum of {name} may still be raised by {QUORUM_RAISE}: {error}")

    def _change_quorum(self, address: Address, name: str, change: Callable[[int], int]) -> None:
        quorum = int(as_dict(self.call(address, "MASTER", name))[b"quorum"])
        if (wanted := change(quorum % QUORUM_RAISE)) != quorum:
            self.call(address, "SET", name, "quorum", str(wanted))

    def call(self, address: Address, *args: str) -> Any:
        """Runs a SENTINEL subcommand. Sentinels often have no password even if their servers do."""
        try:
            with suppress(ServerError), closing(Client(address, Access((), self._access.tls))) as client:
                return client.call("SENTINEL", *args)
            with closing(Client(address, Access(self._login, self._access.tls))) as client:
                return client.call("SENTINEL", *args)
        except ServerError as error:
            advice = ". Pass --sentinel-password" if error.code in ("NOAUTH", "WRONGPASS") else ""
            raise AdminError(f"the Sentinel {str(error).rstrip('.')}{advice}") from error
        except AdminError as error:
            advice = "If that Sentinel is gone for good, run SENTINEL RESET on the others"
            raise AdminError(f"all Sentinels of the source must answer: {error}. {advice}") from error

"""A source that is to become the target's replica. The import follows it through no failover."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing

from starling.tools.importing.checks import BY_HAND
from starling.tools.importing.source import Source
from starling.tools.lib.client.connection import Access, Address, Clients, info, show
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.replicas import listed_replicas, primary_of
from starling.tools.lib.nodes.slots import ALL_SLOTS
from starling.tools.lib.nodes.standalone import find_servers

RULES = (
    "&__sentinel__:hello +info +psync +replconf +replicaof +config +client|pause +client|unpause "
    "+function|list +pubsub|numsub +subscribe +acl|list +command|info"
)
_REPLICA_TIMEOUT_S = 1.0
"""Replicas are asked only for their own replicas, which is not worth a long wait."""


class OneServer(Source):
    """The import needs none of its replicas, so those may be out of reach or have another password."""

    rules, streams_functions = RULES, True

    def __init__(self, address: Address, access: Access, is_target: Callable[[Address], bool]) -> None:
        super().__init__(address, access)
        self.primaries, self.client = {ALL_SLOTS: address}, self.clients[address]
        self.is_starling = "starling_version" in self.info("server")
        with closing(Clients(access, _REPLICA_TIMEOUT_S)) as scouts:
            found = find_servers(lambda each: self.client if each == address else scouts[each], [address])
        self.node_ids = dict.fromkeys(found, "")
        self.closed_run_id = ""
        """The run id of the process that this run has closed."""
        self._is_target = is_target
        self._successor: Address | None = None

    def info(self, section: str) -> dict[str, str]:
        with self.blamed():
            return info(self.client, section)

    def replicates_target(self, fields: dict[str, str]) -> bool:
        return self._is_target(primary_of(fields))

    def last_run_id(self) -> str:
        return self._last_read[ALL_SLOTS]["run_id"]

    def refresh(self) -> None:
        self.read()

    def recover(self) -> None:
        """A primary that was replaced while it was down does not know that."""
        self.read()
        for address, fields in self.reachable("replication"):
            if fields["role"] == "master" and address != self.client.address:
                self._successor = address
        self.read()

    def _check_role(self, address: Address, fields: dict[str, str]) -> None:
        if self.closed_run_id not in ("", fields["run_id"]):
            raise AdminError(
                "the source has restarted during the switch, so the target may have newer data, "
                f"which another run would replace. {BY_HAND}"
            )
        if self.replicates_target(fields):
            return
        if self._successor or (fields["role"] != "master" and self._last_read):
            successor = show(self._successor or primary_of(fields))
            raise AdminError(f"the source has failed over to {successor}; import that server")
        if fields["role"] != "master":
            raise AdminError(f"the source is a replica; import its primary, {show(primary_of(fields))}")
        super()._check_role(address, fields)
        self.node_ids |= dict.fromkeys(listed_replicas(fields), "")

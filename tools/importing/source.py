"""The server that is imported: inspects it, and makes it refuse or accept writes."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from dataclasses import replace
from typing import Any

from starling.tools.admin.client import (
    Access,
    Address,
    AdminError,
    Arg,
    Client,
    ServerError,
    as_dict,
    config,
    parse_fields,
    show,
)
from starling.tools.admin.migration.retry import is_transient
from starling.tools.admin.nodes.identity import ReplicationIdentity
from starling.tools.admin.nodes.preflight import Denial
from starling.tools.admin.settings.rewriting import save_config
from starling.tools.admin.settings.servers import member_address
from starling.tools.backup.snapshot import EXPORT_ADVICE
from starling.tools.importing.permissions import source_denials
from starling.tools.importing.sentinels import Sentinels

RULES = (
    "&__sentinel__:hello +info +psync +replconf +replicaof +config +client|pause +client|unpause "
    "+function|list +pubsub|numsub +subscribe +acl|list +command|info"
)
_COMMANDS = ("REPLICAOF", "CONFIG SET", "PSYNC", "REPLCONF", "FUNCTION LIST", "PUBSUB NUMSUB")
_SETTINGS = ("replica-read-only", "masteruser", "masterauth", "tls-replication")


class SourceUnavailableError(AdminError):
    """The source has failed in a way that a failover or restart there may repair."""


@contextmanager
def blamed(acl_rules: str) -> Iterator[None]:
    """Keeps the source's errors from being retried or explained like those of the target."""
    try:
        yield
    except SourceUnavailableError:
        raise
    except AdminError as error:
        advice = {
            "NOPERM": f". The source's user needs the ACL rules `{acl_rules}`",
            **dict.fromkeys(("NOAUTH", "WRONGPASS"), ". Give SOURCE as redis://[USER]:PASSWORD@HOST:PORT"),
        }.get(error.code if isinstance(error, ServerError) else "", "")
        kind = SourceUnavailableError if is_unavailable(error) else AdminError
        raise kind(str(error).rstrip(".") + advice) from error


def is_unavailable(error: AdminError) -> bool:
    return is_transient(error) or (isinstance(error, ServerError) and error.code == "NOMASTERLINK")


def require_none_denied(denied: list[Denial], address: Address, acl_rules: str) -> None:
    """Raises AdminError with the other ways to move the data if the source has refused commands."""
    if not denied:
        return
    way = f"run `starling backup {show(address)} DIR` and `starling restore TARGET DIR`"
    if any(each.command == "PSYNC" or each == Denial("REPLCONF", by_acl=True) for each in denied):
        way = EXPORT_ADVICE
    acl = (
        f". Or, if you can change its ACL, grant `{acl_rules}`" if all(each.by_acl for each in denied) else ""
    )
    raise AdminError(
        f"the source {' and '.join(map(str, denied))}. "
        f"To move its data anyway, stop the application's writes, then {way}{acl}"
    )


def primary_of(fields: dict[str, str]) -> Address:
    return fields.get("master_host", ""), int(fields.get("master_port", 0))


class Source:
    """The old server. `is_fenced` is true while it is, or may be, a replica of the target."""

    def __init__(
        self, address: Address, access: Access, sentinel_password: str | None, *, forces_rewrite: bool = False
    ) -> None:
        self.forces_rewrite = forces_rewrite
        self.access = access
        self.client = Client(address, access)
        self.sentinels = Sentinels(access, sentinel_password)
        self.is_fenced = False
        self.pause_denial: Denial | None = None
        self._old_settings: dict[str, str | None] = {}

    def close(self) -> None:
        self.client.close()

    def blamed(self) -> AbstractContextManager[None]:
        return blamed(RULES)

    def call(self, *args: Arg) -> Any:
        with self.blamed():
            return self.client.call(*args)

    def info(self, *section: str) -> dict[str, str]:
        return parse_fields(self.call("INFO", *section).decode(errors="replace").splitlines())

    def inspect(self) -> dict[str, str]:
        """Finds the primary if the address is a Sentinel's or a `standalone-port`, and returns its INFO."""
        fields = self.info()
        if "sentinel_masters" in fields:
            sentinel = self.client.address
            masters = {
                each[b"name"].decode(): (each[b"ip"].decode(), int(each[b"port"]))
                for each in map(as_dict, self.sentinels.call(sentinel, "MASTERS"))
            }
            if len(masters) != 1:
                listed = ", ".join(f"{name} at {show(address)}" for name, address in masters.items())
                raise AdminError(f"give one of the Sentinel's primaries as SOURCE: {listed or 'it has none'}")
            self.client.close()
            self.client = Client(masters.popitem()[1], self.access)
            fields = self.info()
        with self.blamed():
            address = member_address(self.client, self.access) if "starling_version" in fields else None
        if address and address != self.client.address:
            self.client.close()
            self.client = Client(address, self.access)
            fields = self.info()
        if int(fields["redis_version"].split(".")[0]) < 7:
            raise AdminError(
                "the source must be Redis 7.0 or later, Valkey or Starling. "
                "Use `starling backup` and `starling restore` for other servers"
            )
        if fields.get("cluster_enabled") != "1":
            with self.blamed():
                self.client.identify = ReplicationIdentity(self.client).check
            self.access = replace(self.access, identify=self.client.identify)
        return fields

    def check_commands(self) -> None:
        with self.blamed():
            denied = source_denials(self.client, self.access.login, [*_COMMANDS, "CLIENT PAUSE"])
        if denied and denied[-1].command not in _COMMANDS:
            self.pause_denial = denied.pop()
        require_none_denied(denied, self.client.address, RULES)

    def offset(self, replication_id: str) -> int:
        """Returns the replication offset. Raises AdminError if the server has another history by now."""
        fields = self.info("replication")
        if fields["master_replid"] != replication_id:
            raise SourceUnavailableError("the source has restarted or failed over")
        return int(fields["master_repl_offset"])

    def pause(self, duration_ms: int) -> None:
        """Nothing depends on the pause, so a refusal that check_commands() could not see is ignored."""
        if self.pause_denial is None:
            with self.blamed(), suppress(ServerError):
                self.client.call("CLIENT", "PAUSE", duration_ms, "WRITE")

    def fence(self, upstream: Address, access: Access) -> None:
        """Makes the server a read-only replica. The target lets it sync only once the import has ended."""
        self._old_settings = {name: config(self.client, name) for name in _SETTINGS}
        self.is_fenced = True
        self.call("CONFIG", "SET", "replica-read-only", "yes")
        self.replicate_as(access)
        with suppress(ServerError):  # A server without certificates cannot replicate, but is fenced anyway.
            self.client.call("CONFIG", "SET", "tls-replication", "yes" if access.tls else "no")
        self.call("REPLICAOF", *upstream)

    def replicate_as(self, access: Access) -> None:
        user, password = ("", "", *access.login)[-2:]
        self.call("CONFIG", "SET", "masteruser", user, "masterauth", password)

    def unfence(self, report: Callable[[str], None]) -> None:
        """Makes the server a primary again. The target must be unable to end its import."""
        self.call("REPLICAOF", "NO", "ONE")
        self.is_fenced = False
        for name, value in self._old_settings.items():
            if value is not None:
                self.call("CONFIG", "SET", name, value)
        self.save_role(report)

    def save_role(self, report: Callable[[str], None]) -> None:
        """Writes the server's role to its config file, so that a restart keeps it."""
        if not (reason := save_config(self.client, is_forced=self.forces_rewrite)):
            return
        if self.is_fenced:
            report(f"warning: the source will accept writes again if it restarts: {reason}")
        else:
            report("warning: if an earlier run has saved `replicaof` in the source's config file, remove it")

"""Applies a change to a whole cluster: through its shared state if it has one, and otherwise node by node."""

from __future__ import annotations

import re
from collections.abc import Callable, Container, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from functools import cached_property, partial
from typing import Any

from starling.cluster.spec.options import ACCESS_DIRECTIVES, DIRECTIVES
from starling.tools.lib.client.connection import (
    Access,
    Address,
    Client,
    ServerError,
    UnreachableError,
    config,
    show,
)
from starling.tools.lib.client.refusals import Refusal
from starling.tools.lib.client.waiting import when_loaded
from starling.tools.lib.console.units import counted
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.standalone import member_address
from starling.tools.lib.settings.durability import CACHE_SETTINGS
from starling.tools.lib.settings.rewriting import NO_CONFIG_FILE, rewrite_obstacle, save_config
from starling.tools.lib.settings.servers import Servers
from starling.tools.lib.settings.state import (
    DIRECTIVE,
    LIBRARY,
    NOT_STORED,
    USER,
    canonical_name,
    read_files,
    read_settings,
    read_shared_status,
    read_unstored,
)
from starling.tools.lib.settings.values import OTHER_DEFAULTS, accepts, default_of

_REPLY_TIMEOUT_S = 30.0
_CONNECTIONS = 32
_NO_SHARED_STATE = (Refusal.UNKNOWN_SUBCOMMAND, Refusal.NO_CLUSTER)
_VARYING_DEFAULTS = {*OTHER_DEFAULTS, "cluster-fast-failover", "cluster-sick-failover"} - {*CACHE_SETTINGS}


class Changes:
    """A series of changes. Its connections stay logged in when a change replaces the password.

    With `saves`, a change that goes node by node is written to the nodes' files, where rewriting.py
    allows it. It is None for a subcommand without --save. `forces_rewrite` writes the change everywhere.
    """

    def __init__(
        self,
        entry: Address,
        access: Access,
        report: Callable[[str], None],
        *,
        saves: bool | None = None,
        forces_rewrite: bool = False,
    ) -> None:
        self._entry, self._access, self._report = entry, access, report
        self._saves, self._forces_rewrite = forces_rewrite or saves, forces_rewrite
        self._obstacles: dict[Client, str] = {}
        """Why each node's config file must not be rewritten, judged before this series has added users."""
        self._opened = ExitStack()
        self._changed: set[Address] = set()
        self._unsaved: set[Address] = set()
        """The nodes whose file only --rewrite-config would have saved."""
        self._warnings: dict[str, None] = {}

    def close(self) -> None:
        self._opened.close()

    @cached_property
    def client(self) -> Client:
        """The connection to one member's own port."""
        client = self._opened.enter_context(closing(Client(self._entry, self._access)))
        if (address := member_address(client, self._access)) != self._entry:
            client = self._opened.enter_context(closing(Client(address, self._access)))
        return client

    @cached_property
    def servers(self) -> Servers:
        return self._opened.enter_context(closing(Servers(self.client, self._access)))

    @cached_property
    def unshared(self) -> str:
        """Why changes go node by node, or "" if they are shared."""
        try:
            return when_loaded(partial(read_shared_status, self.client)).unavailable
        except ServerError as error:
            if not any(each.matches(error) for each in _NO_SHARED_STATE):
                raise
        return f"{show(self._entry)} has no shared state"

    def apply(self, *command: str) -> Any:
        """Runs a command that CLUSTER SHARED accepts, and returns its reply. Raises AdminError if it is
        refused or a node misses it.
        """
        try:
            if not self.unshared:
                return self._share(command)
        except ServerError as error:
            if error.code != "NOSHARE":
                raise ServerError(self._entry, _without_secrets(error.reply)) from None
            self.unshared = error.reply.partition(" ")[2]
        return self._apply_to_each(self._local_form(command))

    def share_together(self, commands: Sequence[tuple[str, ...]]) -> set[tuple[str, ...]]:
        """Sends many repeatable commands concurrently, so that the node agrees on them in batches.

        Returns those that have succeeded. The caller passes the others to apply(), which reports errors.
        """
        done: set[tuple[str, ...]] = set()
        if len(commands) < _CONNECTIONS or self.unshared:
            return done
        pending, address = [*commands], self.client.address

        def send(_number: int) -> None:
            with suppress(AdminError, IndexError), closing(Client(address, self._access)) as client:
                while command := pending.pop():
                    client.call("CLUSTER", "SHARED", *command, timeout_s=_REPLY_TIMEOUT_S)
                    done.add(command)

        with ThreadPoolExecutor(_CONNECTIONS) as pool:
            try:
                list(pool.map(send, range(_CONNECTIONS)))
            finally:
                pending.clear()  # Ctrl-C must not wait for the rest.
        return done

    def conclude(self, what: str = "") -> None:
        """Reports how far the changes reach. `what` describes them, if they have succeeded."""
        if what:
            reach = f"on {counted(len(self._changed), 'node')}" if self.unshared else "for the whole cluster"
            self._report(f"[OK] {what} {reach}.")
            for name in () if self.unshared else read_unstored(self.client):
                self._warn(f"{name} {NOT_STORED}")
        for text in self._warnings:
            self._report(f"[WARNING] {text.rstrip('.')}.")
        self._warnings.clear()

    def require_saved(self) -> None:
        if self._unsaved:
            raise AdminError(f"the change applies, but is not saved on {counted(len(self._unsaved), 'node')}")

    def _share(self, command: Sequence[str]) -> Any:
        """The node waits for a coordinator. Nothing is repeated here, as that could add a selector twice."""
        try:
            return self.client.call("CLUSTER", "SHARED", *command, timeout_s=_REPLY_TIMEOUT_S)
        except UnreachableError as error:
            raise AdminError(f"{error}. The change may still take effect") from error

    def _local_form(self, command: Sequence[str]) -> Sequence[str]:
        if command[0] != "CONFIG":
            return command
        is_unset = command[1] == "UNSET"
        names = [*map(canonical_name, command[2 :: 1 if is_unset else 2])]
        for name in names:
            if name in DIRECTIVES and not (DIRECTIVES[name].shared or DIRECTIVES[name].immutable):
                raise AdminError(f"{name} is specific to each node; use CONFIG SET there, or `starling call`")
            if is_unset and (name not in DIRECTIVES or name in _VARYING_DEFAULTS):
                raise AdminError(f"the default of {name} is not known; use `starling config set`")
        if not is_unset:
            return command
        for name in names:
            self._report(
                f"There is no shared {name} to remove, so it gets its default, '{default_of(name)}'."
            )
        return "CONFIG", "SET", *(arg for name in names for arg in (name, default_of(name)))

    def _apply_to_each(self, command: Sequence[str]) -> Any:
        servers, is_replicated = self.servers, command[0] == "FUNCTION"
        replies: dict[Client, Any] = {}
        errors: dict[Client, AdminError] = {}
        for client in servers.clients:
            try:
                if self._saves and client not in self._obstacles:
                    self._obstacles[client] = rewrite_obstacle(
                        client, is_forced=self._forces_rewrite, is_requested=True
                    )
                if client.address in servers.primaries or not is_replicated:
                    replies[client] = when_loaded(partial(client.call, *command), self._report)
            except AdminError as error:
                errors[client] = error
        if not replies:
            for client, failure in errors.items():
                if isinstance(failure, ServerError):
                    raise ServerError(client.address, _without_secrets(failure.reply))
            raise next(iter(errors.values()), AdminError("no primary is reachable"))
        self._changed.update(each.address for each in replies)
        lasting = {each for each in replies if _changes_access(command) and _stores_access(each)}
        if not (lasting == replies.keys() and config(self.client, "cluster-enabled") == "yes"):
            self._warn(f"Nodes that join later will not inherit the change: {self.unshared}")
        if not is_replicated:
            self._save([*replies], lasting, command)
        missed = [str(error) for client, error in errors.items() if not _has_result(client, command)]
        if missed := missed + (servers.lost_owners if is_replicated else servers.lost):
            for reason in missed:
                self._report(f"[ERR] Not applied: {_without_secrets(reason)}")
            self.conclude()
            raise AdminError(
                f"{counted(len(replies), 'node')} applied the change, and {len(missed)} missed it"
            )
        return max(replies.values())

    def _save(self, clients: Sequence[Client], lasting: Container[Client], command: Sequence[str]) -> None:
        """The `lasting` nodes have stored the change themselves, and need their files only for a new disk."""
        if not self._saves:
            how = "add it to each node's config or ACL file" if self._saves is None else "save it (--save)"
            if any(each not in lasting for each in clients):
                self._warn(f"A restart loses the change, unless you {how}")
            return
        changes_users = command[0] == "ACL" or "requirepass" in map(canonical_name, command[2::2])
        for client in clients:
            lack = (
                "The files are not updated"
                if client in lasting
                else "Not saved, so a restart loses the change"
            )
            try:
                if has_acl_file := changes_users and config(client, "aclfile"):
                    client.call("ACL", "SAVE")
                needs_rewrite = command[0] == "CONFIG" or not has_acl_file
                needs_rewrite &= client not in lasting or self._obstacles[client] != NO_CONFIG_FILE
                if needs_rewrite and (
                    reason := self._obstacles[client] or save_config(client, is_forced=True)
                ):
                    self._warn(f"{lack}: {show(client.address)}: {reason}")
                    if "--rewrite-config" in reason and client not in lasting:
                        self._unsaved.add(client.address)
            except AdminError as error:
                self._warn(f"{lack}: {error}")

    def check_replica_login(self) -> None:
        """Adds a warning if replicas could not connect again. With a shared state they always can."""
        if not self.unshared or len(self.servers.clients) == len(self.servers.primaries):
            return
        settings = read_settings(self.client)
        values = settings.values
        if settings.hidden & {"masteruser", "masterauth", "requirepass"}:
            self._warn("Without +config|set, this user cannot check that replicas can still log in")
        elif DIRECTIVE in values and USER in values:
            directives = values[DIRECTIVE]
            user, password = (directives.get(name, "") for name in ("masteruser", "masterauth"))
            is_starling = "masterauth-file" in directives
            if not password and is_starling and directives.get("cluster-enabled") == "yes":
                user, password = "", directives.get("requirepass", "")
            if not accepts(values[USER].get(user or "default"), password):
                self._warn("Replicas cannot reconnect until you set masterauth, and masteruser if needed")

    def _warn(self, text: str) -> None:
        self._warnings[text] = None


def _changes_access(command: Sequence[str]) -> bool:
    names = map(canonical_name, command[2::2])
    return command[0] == "ACL" or (command[0] == "CONFIG" and ACCESS_DIRECTIVES.issuperset(names))


def _stores_access(client: Client) -> bool:
    files = read_files(client)
    return files is not None and bool(files.stores_access)


def _has_result(client: Client, command: Sequence[str]) -> bool:
    """Whether a node has refused to load or delete a library only because an earlier run did that."""
    held = (
        read_settings(client, with_libraries=True).values.get(LIBRARY) if command[0] == "FUNCTION" else None
    )
    return held is not None and (
        command[-1] in held.values() if command[1] == "LOAD" else command[-1] not in held
    )


def _without_secrets(message: str) -> str:
    """Servers quote a wrong ACL rule, and the arguments of a command that they do not know."""
    return re.sub(r"(modifier '[<>#!]).*(': )", r"\1...\2", message.partition(", with args beginning")[0])

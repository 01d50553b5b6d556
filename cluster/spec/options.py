"""A node's configuration values.

    options = ServerOptions()
    options.port                                  # typed: int
    options.set("save", ["900", "1"])             # a config file line or a command-line option
    options.change({"maxmemory": "100mb"})        # CONFIG SET: all or nothing
    options.get(["hz"])                           # CONFIG GET

Each directive is an attribute, with underscores for dashes. directives.py declares them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from copy import copy
from typing import Any

from starling.cluster.spec.directives import Directives
from starling.cluster.spec.newer_directives import NewerDirectives
from starling.cluster.spec.no_effect import DEFAULT_ONLY
from starling.cluster.spec.option_kinds import (
    BufferLimits,
    Option,
    OptionError,
    SecretFile,
    quote,
)
from starling.cluster.spec.search_directives import SearchDirectives
from starling.cluster.spec.seeds import BUS_PORT_OFFSET as BUS_PORT_OFFSET

__all__ = ["ChangeRefused", "OptionError", "ServerOptions", "UnknownOption"]


class UnknownOption(OptionError):
    """An unknown directive. The message is Redis's error for such a config file line."""


class ChangeRefused(Exception):
    """CONFIG SET rejected a directive. `name` is spelled as the client sent it."""

    def __init__(self, name: str, reason: str) -> None:
        super().__init__(reason)
        self.name = name
        self.reason = reason


DIRECTIVES: dict[str, Option[Any]] = {
    option.name: option
    for declarations in (Directives, SearchDirectives, NewerDirectives)
    for option in vars(declarations).values()
    if isinstance(option, Option)
}
"""Every directive by its canonical name."""

BY_NAME: dict[str, Option[Any]] = DIRECTIVES | {
    alias: option for option in DIRECTIVES.values() for alias in option.aliases
}
"""Every directive by its canonical name and by its alias."""

SECRETS = frozenset(name.encode() for name, option in BY_NAME.items() if option.secret)
"""The names and aliases of the directives that hold secrets."""

SECRET_FILES: dict[str, Option[Any]] = {
    name.removesuffix("-file"): option
    for name, option in DIRECTIVES.items()
    if isinstance(option, SecretFile)
}
"""The directives whose values can be read from a file, each with the directive that names the file."""

ACCESS_DIRECTIVES = frozenset(
    (*SECRET_FILES, "masteruser", "protected-mode", "acl-pubsub-default", "sentinel-require-auth")
)
"""The passwords and access rules. A restart must never undo an acknowledged change of one."""
CLIENT_ACCESS = ACCESS_DIRECTIVES - {"masteruser", "masterauth", "cluster-secret"}
"""Those that a self-managing cluster shares from any port. A node needs the others to reach its peers, so
they must be repairable on each node while the cluster can agree on nothing.
"""

_DEFAULTS = {option.attribute: option.default for option in DIRECTIVES.values()}
_DERIVED_DEFAULTS: dict[str, Callable[[ServerOptions], Any]] = {
    "cluster-databases": lambda options: options.databases if options.manages_itself() else 1,
    "cluster-fast-failover": lambda options: bool(options.cluster_seeds),
    "cluster-sick-failover": lambda options: bool(options.cluster_seeds),
    "cluster-replicas": lambda options: 2 if options.wanted_shards() == 1 else _DEFAULTS["cluster_replicas"],
}
"""The directives whose default depends on others."""
_DERIVED = frozenset((*_DERIVED_DEFAULTS, "appendonly"))
"""These, and the one whose default is settled at startup."""


def _supported(option: Option[Any], value: Any) -> Any:
    """Returns a directive's value, or raises OptionError if ignoring that value would do harm."""
    if option.name in DEFAULT_ONLY and value != option.default:
        default = quote(option.show(option.default))
        raise OptionError(f"Starling supports only {option.name} {default}. {DEFAULT_ONLY[option.name]}")
    return value


class ServerOptions(Directives, SearchDirectives):
    """The configuration of one node, initialised to the defaults."""

    def __init__(self) -> None:
        self.__dict__.update(_DEFAULTS)
        self.given: set[str] = set()
        self._external: frozenset[str] = frozenset()
        self._database_directive = ""

    def set(self, name: str, values: list[str]) -> None:
        """Applies a config file line or a command-line option. On OptionError, nothing has changed."""
        option = BY_NAME.get(name.lower())
        if option is None:
            raise UnknownOption("Bad directive or wrong number of arguments")
        present = self.value(option) if option.name in self.given else None
        self.__dict__[option.attribute] = _supported(option, option.add(present, values))
        self.given.add(option.name)
        if self.value(option):
            self._forget_source(option.name)
        self._derive_defaults()
        if option.name == "save" and self.is_derived("appendonly"):
            self.appendonly = bool(self.save)  # Not in change(): CONFIG SET save must not switch the AOF.

    def _default(self, option: Option[Any]) -> Any:
        derive = _DERIVED_DEFAULTS.get(option.name)
        return option.default if derive is None else derive(self)

    def is_derived(self, name: str) -> bool:
        """Whether a directive has a default that follows from other directives."""
        return name in _DERIVED and name not in self.given

    def snapshot(self) -> ServerOptions:
        """Returns a copy that later changes do not affect."""
        found = copy(self)
        found.given = {*self.given}
        return found

    def _derive_defaults(self, *, is_running: bool = False) -> None:
        for name in _DERIVED_DEFAULTS.keys() - self.given:
            option = DIRECTIVES[name]
            if not (is_running and option.immutable):
                self.__dict__[option.attribute] = self._default(option)

    def set_external(self, name: str, values: list[str]) -> None:
        """Sets a secret that was read from a file or the environment. Raises OptionError."""
        option = DIRECTIVES[name]
        self.__dict__[option.attribute] = option.parse(values)
        self._external |= {name}

    def is_external(self, name: str) -> bool:
        """Whether a directive still has the value that it got from a file or the environment. CONFIG REWRITE
        does not save such a value.
        """
        return name in self._external

    def _forget_source(self, name: str) -> None:
        """Detaches a secret from its file or environment variable, when it gets a value of its own."""
        if name in SECRET_FILES:
            self.__dict__[SECRET_FILES[name].attribute] = ""
            self._external -= {name}

    def change(self, settings: Mapping[str, str]) -> list[str]:
        """Applies a CONFIG SET atomically, or raises ChangeRefused.

        Returns the canonical names of the directives that changed. File paths always count as changed,
        because the file's content may be new.
        """
        parsed = {self._changeable(name).name: self._parsed(name, text) for name, text in settings.items()}
        changed = [
            name
            for name, value in parsed.items()
            if DIRECTIVES[name].is_reference or value != self.value(DIRECTIVES[name])
        ]
        self._database_directive = self.database_directive()  # A running node keeps its databases.
        for name, value in parsed.items():
            self.__dict__[DIRECTIVES[name].attribute] = value
        for name in changed:
            self._forget_source(name)
        self.given |= parsed.keys() & _DERIVED
        self._derive_defaults(is_running=True)
        return changed

    def assign(self, name: str, text: str) -> None:
        """Sets a directive to a shared value, or raises ChangeRefused. Unlike change(), it keeps the file
        that a secret came from, which CONFIG REWRITE must not drop.
        """
        option = BY_NAME[name]
        self.__dict__[option.attribute] = self._parsed(name, text)
        self.given |= {option.name} & _DERIVED

    def client_port(self, *, by_tls: bool = False) -> int:
        """Returns the TLS or plaintext client port, falling back to the other if that one is disabled."""
        return self.tls_port or self.port if by_tls else self.port or self.tls_port

    def database_directive(self) -> str:
        """Returns the name of the directive that sets this node's number of databases.

        With one shard it is the larger one. The files of an unsharded cluster set `databases`, and those of a
        cluster that has shrunk `cluster-databases`.
        """
        is_larger = self.wanted_shards() == 1 and self.databases >= self.cluster_databases
        chosen = "databases" if is_larger or not self.cluster_enabled else "cluster-databases"
        return self._database_directive or chosen

    def database_count(self) -> int:
        count: int = self.value(DIRECTIVES[self.database_directive()])
        return count

    def wanted_shards(self) -> int:
        """Returns cluster-shards, for which `cluster-unsharded yes` means 1."""
        return 1 if self.cluster_unsharded else self.cluster_shards

    def manages_itself(self) -> bool:
        """Whether the directives ask for a self-managing cluster."""
        return bool(self.cluster_seeds or self.wanted_shards())

    def fsyncs_always(self) -> bool:
        return self.appendonly and self.appendfsync == "always"

    def acks_need_disk(self) -> bool:
        """Whether cluster-write-acks lets this node acknowledge only the writes that it has fsynced."""
        return self.cluster_enabled and self.cluster_write_acks != 0 and self.fsyncs_always()

    def has_standalone_port(self) -> bool:
        return bool(self.standalone_port or self.standalone_tls_port)

    def standalone_conflict(self) -> str:
        """Returns why the standalone ports cannot work with the other directives, or "" if they can."""
        if self.has_standalone_port() and not (self.cluster_enabled and self.manages_itself()):
            name = "standalone-port" if self.standalone_port else "standalone-tls-port"
            return f"{name} needs a self-managing cluster, so set cluster-seeds or cluster-shards"
        if self.standalone_tls_port and not self.tls_cluster:
            return "standalone-tls-port needs tls-cluster yes, or clients would be relayed in plaintext"
        for name in ("sentinel", "sentinel-tls", "standalone-replica", "standalone-replica-tls"):
            is_open = getattr(self, f"{name}-port".replace("-", "_"))
            if is_open and not self.has_standalone_port():
                return f"{name}-port needs standalone-port or standalone-tls-port, where clients can write"
        return ""

    def slot_metrics(self) -> tuple[str, ...]:
        """Returns which of "cpu", "net" and "mem" cluster-slot-stats-enabled selects."""
        chosen = self.cluster_slot_stats_enabled.split()
        return tuple(name for name in ("cpu", "net", "mem") if name in chosen or "yes" in chosen)

    def bus_port(self) -> int:
        """Returns the cluster bus port: cluster-port, or the client port plus 10000 as in Redis."""
        return self.cluster_port or self.client_port(by_tls=self.tls_cluster) + BUS_PORT_OFFSET

    def value(self, option: Option[Any]) -> Any:
        """Returns the current value of a directive."""
        return self.__dict__[option.attribute]

    def get(self, names: Iterable[str]) -> dict[str, str]:
        """Returns the CONFIG GET values for these directive names or aliases. Directives that exist only in
        config files, such as `include`, are left out.
        """
        options = ((name, BY_NAME[name]) for name in names)
        return {name: option.show(self.value(option)) for name, option in options if option.shown}

    def render(self) -> Iterator[tuple[str, list[str]]]:
        """Yields each directive with the config file lines for its value. A default value needs no lines."""
        for name, option in DIRECTIVES.items():
            value = self.value(option)
            # Beside `save ""`, a missing appendonly line would leave the value to the files in the folder.
            is_default = value == self._default(option) and (name != "appendonly" or self.save)
            awaits_restart = option.immutable and self.is_derived(name) and value == option.default
            wanted = [] if is_default or awaits_restart else option.lines(value)
            yield name, [f"{name} {line}" for line in wanted]

    def _changeable(self, name: str) -> Option[Any]:
        option = BY_NAME[name]
        if option.immutable:
            raise ChangeRefused(name, "can't set immutable config")
        if option.protected and self.enable_protected_configs == "no":
            raise ChangeRefused(name, "can't set protected config")
        return option

    def _parsed(self, name: str, text: str) -> Any:
        option = BY_NAME[name]
        args = (text.split(" ") if text else []) if option.several else [text]
        try:
            if isinstance(option, BufferLimits):
                return option.add(self.value(option), args)
            return _supported(option, option.parse(args))
        except OptionError as refusal:
            raise ChangeRefused(name, str(refusal)) from None


def why_not_shared(name: str, text: str) -> str:
    """Returns why a cluster cannot share this setting, or "". Raises ChangeRefused if it is invalid."""
    option, trial = BY_NAME[name], ServerOptions()
    if not option.shared:
        return "can't set immutable config" if option.immutable else "it is specific to each node"
    trial.assign(name, text)
    if option.shared_range and not option.shared_range[0] <= trial.value(option) <= option.shared_range[1]:
        return "a shared value must be between {} and {}, so that it can be undone".format(
            *option.shared_range
        )
    return ""

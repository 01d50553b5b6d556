"""The options of a test cluster. pytest imports this module on every start, so it must import little."""

from __future__ import annotations

import os
import re
import shlex
import shutil
from collections.abc import Mapping
from dataclasses import Field, dataclass, field, fields
from typing import Any, Literal

FAILOVER_PRIMARIES_MIN = 3
"""With fewer primaries, those that survive a failure are no majority. Replicas vote only if `managed`."""
_RESERVED = {
    "debug-clock-offset-ms": "call advance() instead",
    "dir": "pass `folder` instead",
    "port": "the nodes of a cluster get free ports",
    "tls-port": "pass `tls=True` instead",
    "daemonize": "a node always runs in the background",
}
"""The directives that would put a node out of our reach, and why or what to do instead."""
_REACHABLE = {"127.0.0.1", "0.0.0.0", "*", "localhost"}


def _number(default: int, least: int, help_text: str) -> Any:
    return field(default=default, metadata={"help": help_text, "least": least})


@dataclass(frozen=True, kw_only=True)
class Options:
    """The settings of a test cluster. Every field except `directives` is also a pytest option.

    An invalid value raises ValueError, whose message starts with the field's name.
    """

    primaries: int = _number(3, 1, "number of primaries; a failover needs at least 3, or managed")
    replicas: int = _number(2, 0, "number of replicas per primary")
    node_timeout_ms: int = _number(1000, 1, "cluster-node-timeout in milliseconds")
    tls: bool = field(default=False, metadata={"help": "accept only TLS connections"})
    password: str = field(default="", metadata={"help": "password for all nodes"})
    write_acks: int | Literal["auto"] = _number(
        1, 0, "cluster-write-acks: a number, or auto; 0 replicates asynchronously, like Redis"
    )
    server: str = field(
        default="", metadata={"help": "server program to run instead of Starling, such as redis-server"}
    )
    managed: bool = field(
        default=False, metadata={"help": "let the cluster repair and reshape itself (cluster-shards)"}
    )
    spares: int = _number(0, 0, "number of spare nodes; implies managed")
    unsharded: bool = field(
        default=False, metadata={"help": "start with one shard, and ports for any client; implies managed"}
    )
    one_address: bool = field(
        default=False, metadata={"help": "clients without cluster support reach all shards; implies managed"}
    )
    port: int = _number(0, 0, "port of starling_server or shared_starling_server; 0 takes a free one")
    directives: Mapping[str, Any] = field(default_factory=dict)
    """Additional redis.conf directives for every node. Names and values are stored as redis.conf has them."""

    def __post_init__(self) -> None:
        self._check_fields()
        object.__setattr__(self, "directives", dict(_directive(*each) for each in self.directives.items()))
        if self.directives.get("cluster-unsharded", "").lower() == "yes":
            object.__setattr__(self, "unsharded", True)
        self._take_shape_from_directives()
        if self.unsharded:
            self._check_unsharded()
        elif ports := sorted(self.directives.keys() & {"standalone-port", "standalone-tls-port"}):
            raise ValueError(f"{ports[0]} cannot be set as a directive: pass `one_address=True` instead")
        if self.founds_itself and "cluster-seeds" in self.directives:
            raise ValueError(f"cluster-seeds cannot be set as a directive: {_RESERVED['port']}")
        if 0 < self.replicas < self.required_replicas and not self.server:
            raise ValueError(
                f"write_acks must be at most {self.replicas}, the number of replicas per primary"
            )

    @property
    def shards(self) -> int:
        """The number of primaries that the cluster starts with."""
        return 1 if self.unsharded else self.primaries

    @property
    def founds_itself(self) -> bool:
        """Whether the nodes form the cluster from seeds, as they must for its databases to be whole."""
        return self.managed and self.shards == 1

    @property
    def required_replicas(self) -> int:
        """The number of in-sync replicas without which a primary refuses writes."""
        return 0 if self.write_acks == "auto" else self.write_acks

    @property
    def can_elect(self) -> bool:
        """Whether the cluster starts with enough primaries for a failover, or lets its replicas vote."""
        return self.managed or self.primaries >= FAILOVER_PRIMARIES_MIN

    def _check_unsharded(self) -> None:
        if self.primaries not in (1, Options.primaries):
            raise ValueError(f"primaries must be 1 in an unsharded cluster, not {self.primaries}")
        if self.directives.get("cluster-unsharded", "yes").lower() != "yes":
            raise ValueError("unsharded contradicts cluster-unsharded")
        for name in self.directives:
            if re.fullmatch(r"(standalone|sentinel)(-replica)?(-tls)?-port", name):
                raise ValueError(f"{name} cannot be set as a directive: {_RESERVED['port']}")

    def _check_fields(self) -> None:
        for option in fields(self):
            if requirement := _requirement(option, value := getattr(self, option.name)):
                raise ValueError(f"{option.name} must be {requirement}, not {value!r}")

    def _take_shape_from_directives(self) -> None:
        """Replaces cluster-shards and cluster-replicas by the options that mean the same."""
        is_managed = self.managed or self.spares or self.unsharded or self.one_address
        if self.directives.get("cluster-shards", "0") == "0" and not is_managed:
            return
        directives = dict(self.directives)
        for name, directive in (("primaries", "cluster-shards"), ("replicas", "cluster-replicas")):
            if (text := directives.pop(directive, None)) is not None:
                value = int(text) if text.isdecimal() else text
                if getattr(self, name) not in (value, getattr(Options, name)):
                    raise ValueError(f"{name} contradicts {directive}; for additional nodes, set spares")
                object.__setattr__(self, name, value)
        object.__setattr__(self, "directives", directives)
        object.__setattr__(self, "managed", True)
        self._check_fields()


def _directive(given: str, value: object) -> tuple[str, str]:
    """Returns a directive's name and value as redis.conf has them. Raises ValueError."""
    name = given.lower().replace("_", "-")
    if name in _RESERVED:
        raise ValueError(f"{name} cannot be set as a directive: {_RESERVED[name]}")
    if isinstance(value, bool):
        value = "yes" if value else "" if name == "save" else "no"
    if not isinstance(value, str | int | float | os.PathLike):
        raise ValueError(f"{given} must be a string, a number, a path, True or False, not {value!r}")
    if name == "bind" and not _REACHABLE & {each.lstrip("-") for each in str(value).split()}:
        raise ValueError(f"bind must include 127.0.0.1, where the tests connect, and {value!r} does not")
    return name, str(value)


def _requirement(option: Field[Any], value: object) -> str:
    """Validates a test cluster option. Returns "" if `value` is valid, and otherwise what it must be, such as
    "an integer of at least 3".
    """
    if "least" in option.metadata:
        is_valid = type(value) is int and value >= option.metadata["least"]
        requirement = f"an integer of at least {option.metadata['least']}"
        if option.name == "write_acks":
            is_valid, requirement = is_valid or value == "auto", f"auto or {requirement}"
        return "" if is_valid else requirement
    if isinstance(option.default, bool):
        return "" if isinstance(value, bool) else "True or False"
    if not option.metadata:
        is_valid = isinstance(value, Mapping) and all(isinstance(name, str) for name in value)
        return "" if is_valid else "a dict, such as {'maxmemory': '100mb'}"
    if not isinstance(value, str):
        return "a string"
    if option.name == "server":
        return "" if not value or _is_program(value) else "an installed program, such as redis-server"
    return ""


def _is_program(command: str) -> bool:
    try:
        return shutil.which(shlex.split(command)[0]) is not None
    except ValueError, IndexError:
        return False

"""The options of a test cluster. pytest imports this module on every start, so it must import little."""

from __future__ import annotations

import shlex
import shutil
from collections.abc import Mapping
from dataclasses import Field, dataclass, field, fields
from typing import Any


def _number(default: int, least: int, help_text: str) -> Any:
    return field(default=default, metadata={"help": help_text, "least": least})


@dataclass(frozen=True, kw_only=True)
class Options:
    """The settings of a test cluster. Every field except `directives` is also a pytest option.

    An invalid value raises ValueError, whose message starts with the field's name.
    """

    primaries: int = _number(3, 3, "number of primaries, at least 3")
    replicas: int = _number(2, 0, "number of replicas per primary")
    node_timeout_ms: int = _number(1000, 1, "cluster-node-timeout in milliseconds")
    tls: bool = field(default=False, metadata={"help": "accept only TLS connections"})
    password: str = field(default="", metadata={"help": "password for all nodes, without spaces"})
    write_acks: int = _number(1, 0, "cluster-write-acks; 0 replicates asynchronously, like Redis")
    server: str = field(
        default="", metadata={"help": "server program to run instead of Starling, such as redis-server"}
    )
    directives: Mapping[str, str] = field(default_factory=dict)
    """Additional redis.conf directives for every node."""

    def __post_init__(self) -> None:
        for option in fields(self):
            if requirement := _requirement(option, value := getattr(self, option.name)):
                raise ValueError(f"{option.name} must be {requirement}, not {value!r}")
        if 0 < self.replicas < self.write_acks and not self.server:
            raise ValueError(
                f"write_acks must be at most {self.replicas}, the number of replicas per primary"
            )


def _requirement(option: Field[Any], value: object) -> str:
    """Validates a test cluster option. Returns "" if `value` is valid, and otherwise what it must be, such as
    "an integer of at least 3".
    """
    if "least" in option.metadata:
        is_valid = type(value) is int and value >= option.metadata["least"]
        return "" if is_valid else f"an integer of at least {option.metadata['least']}"
    if isinstance(option.default, bool):
        return "" if isinstance(value, bool) else "True or False"
    if not option.metadata:
        is_valid = isinstance(value, Mapping) and all(
            isinstance(each, str) for each in [*value, *value.values()]
        )
        return "" if is_valid else "a dict of strings, such as {'maxmemory': '100mb'}"
    if not isinstance(value, str):
        return "a string"
    if option.name == "server":
        return "" if not value or _is_program(value) else "an installed program, such as redis-server"
    return "a string without spaces" if any(each.isspace() for each in value) else ""


def _is_program(command: str) -> bool:
    try:
        return shutil.which(shlex.split(command)[0]) is not None
    except (ValueError, IndexError):
        return False

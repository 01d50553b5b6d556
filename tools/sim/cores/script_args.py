"""Parses and validates the arguments of simulator script commands, such as `flap n1 n2 300`.

Each parameter of the method that implements a command is annotated with its parser, as in `period_ms:
PeriodMs`, much as typer commands declare their options.
"""

from __future__ import annotations

import inspect
import ipaddress
import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Annotated, Any, NewType, TypeAlias

from starling.cluster.core.data.migration_records import Phase
from starling.protocol.gossip.autopilot_state import REPLICAS_MAX, SHARDS_MIN

NODES_MAX = 20_000
PRIMARIES_MAX = 16_384
"""The maximum number of primaries in a simulation: each needs at least one of the 16384 slots."""
NODE_TIMEOUT_MS_MIN, NODE_TIMEOUT_MS_MAX = 100, 600_000
DELAY_MS_MAX = 60_000.0
SEED_MAX = 2**63 - 1
_STEPS = (*Phase, "claimed")
_RUN_MS_MAX = 3_600_000

Parser: TypeAlias = Callable[[str], Any]


class ScriptError(Exception):
    """A script command is invalid. The message says why."""


def _number[Number: (int, float)](
    kind: Callable[[str], Number], what: str, minimum: Number, maximum: Number
) -> Parser:
    def parse(arg: str) -> Number:
        with suppress(ValueError):
            if minimum <= (value := kind(arg)) <= maximum:
                return value
        raise ScriptError(f"'{arg}' is not a {what} from {minimum} to {maximum}")

    return parse


integer = partial(_number, int, "whole number")
decimal = partial(_number, float, "number")


def _matching(pattern: str, what: str, arg: str) -> str:
    if re.fullmatch(pattern, arg) is None:
        raise ScriptError(f"'{arg}' is not {what}")
    return arg


def _host(arg: str) -> str:
    with suppress(ValueError):
        return str(ipaddress.ip_address(arg))
    raise ScriptError(f"'{arg}' is not an IP address")


def _yes_no(arg: str) -> bool:
    return _matching("yes|no", "yes or no", arg) == "yes"


def _name_value(parsers: Mapping[str, Parser]) -> Parser:
    """Returns a parser for NAME=VALUE arguments, given a value parser for each allowed name."""

    def parse(arg: str) -> tuple[str, float]:
        name, _, value = arg.partition("=")
        if name not in parsers or not value:
            raise ScriptError(f"'{arg}' is not one of {' '.join(f'{name}=' for name in parsers)}")
        return name, parsers[name](value)

    return parse


slot = integer(0, 16383)
count = integer(0, SEED_MAX)
_delay_ms = decimal(0.0, DELAY_MS_MAX)
_share = decimal(0.0, 1.0)
_links = {"latency": _delay_ms, "jitter": _delay_ms, "loss": _share}

NodeName = NewType("NodeName", str)
"""Annotates a script command's parameter that must name an existing node, such as n3.

The caller of bind_args() supplies the parser for it, because only the caller knows which nodes exist.
"""
NewNode = Annotated[str, partial(_matching, r"n[1-9][0-9]{0,4}", "a node name such as n7")]
Host = Annotated[str, _host]
Hostname = Annotated[str, partial(_matching, r"[a-z0-9][a-z0-9.-]{0,252}", "a hostname")]
MigrationStep = Annotated[str, partial(_matching, "|".join(_STEPS), f"one of {', '.join(_STEPS)}")]
Slot = Annotated[int, slot]
Count = Annotated[int, count]
Nodes = Annotated[int, integer(1, NODES_MAX)]
Primaries = Annotated[int, integer(1, PRIMARIES_MAX)]
Shards = Annotated[int, integer(SHARDS_MIN, PRIMARIES_MAX)]
ShapeReplicas = Annotated[int, integer(0, REPLICAS_MAX)]
Replicas = Annotated[int, integer(0, 100)]
RunMs = Annotated[int, integer(0, _RUN_MS_MAX)]
PeriodMs = Annotated[int, integer(1, _RUN_MS_MAX)]
FsyncMs = Annotated[int, integer(0, int(DELAY_MS_MAX))]
Rate = Annotated[float, decimal(0.01, 100.0)]
WeatherPart = Annotated[
    tuple[str, float], _name_value({**_links, "duplication": _share, "reordering": _share})
]
_timeout_ms = integer(NODE_TIMEOUT_MS_MIN, NODE_TIMEOUT_MS_MAX)
ClusterPart = Annotated[
    tuple[str, float],
    _name_value({"seed": count, "timeout": _timeout_ms, **_links, "fast-failover": _yes_no}),
]


def bind_args(run: Callable[..., None], args: Sequence[str], node: Parser) -> inspect.BoundArguments:
    """Converts a script command's string arguments for a call to `run`, the method that implements the
    command.

    Each is parsed by the parser in its parameter's annotation, and node names by the `node` callback. Raises
    ScriptError if an argument is invalid or their number is wrong.
    """
    signature = inspect.signature(run, eval_str=True)
    try:
        arguments = signature.bind(*args)
    except TypeError:
        names = " ".join(map(_usage, signature.parameters.values()))
        raise ScriptError(f"wrong number of arguments; expected: {names or 'none'}") from None
    for name, value in arguments.arguments.items():
        parameter = signature.parameters[name]
        (parse,) = getattr(parameter.annotation, "__metadata__", (str,))
        if parameter.annotation is NodeName:
            parse = node
        is_variadic = parameter.kind is parameter.VAR_POSITIONAL
        arguments.arguments[name] = tuple(map(parse, value)) if is_variadic else parse(value)
    return arguments


def _usage(parameter: inspect.Parameter) -> str:
    name = parameter.name.upper()
    if parameter.kind is parameter.VAR_POSITIONAL:
        return f"{name}..."
    return name if parameter.default is parameter.empty else f"[{name}]"

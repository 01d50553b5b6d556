"""The forms in which a simulated client sends a command: plain, in a script or in a transaction."""

from __future__ import annotations

import json
import random
import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from starling.tools.lib.client.connection import Address, Arg, ServerError

_CALL = "redis.call(unpack(ARGV))"
_AS_TEXT = f"'RESULT <' .. cjson.encode({_CALL}) .. '>'"
_RESULT = re.compile(r"RESULT <(.*)>")
_SCRIPTS = (
    f"return {_CALL}",
    f"#!lua\nreturn {_CALL}",
    # An error that depends on data reveals it just as a reply does.
    f"return redis.error_reply({_AS_TEXT})",
    f"error({_AS_TEXT})",
)


@dataclass(frozen=True)
class Form:
    """With a `script`, the command is called from it, and `runner` is the command that runs the script."""

    script: str = ""
    runner: str = "EVAL"
    in_transaction: bool = False
    before: tuple[tuple[Arg, ...], ...] = field(default=(), repr=False)
    """The commands that precede it in the transaction."""

    def requests(self, args: list[Arg], keys: Sequence[str]) -> list[list[Arg]]:
        if self.script:
            args = [self.runner, self.script, len(keys), *keys, *args]
        return [["MULTI"], *map(list, self.before), args, ["EXEC"]] if self.in_transaction else [args]

    def result(self, address: Address, replies: list[Any]) -> Any:
        """Returns the reply, or the ServerError, that the plain command would have got."""
        reply = replies[-1]
        if self.in_transaction and isinstance(reply, list):
            reply = ServerError(address, str(reply[-1])) if isinstance(reply[-1], Exception) else reply[-1]
        elif self.in_transaction and reply.code == "EXECABORT":
            return next(each for each in replies[-2 - len(self.before) :] if isinstance(each, ServerError))
        if isinstance(reply, ServerError) and (found := _RESULT.search(reply.reply)):
            return _from_lua(json.loads(found[1]))
        return reply


def draw_form(rng: random.Random, kinds: frozenset[str], *, is_read: bool) -> Form:
    in_transaction = "transactions" in kinds and rng.random() < 0.2
    if "scripts" not in kinds or rng.random() < (0.35 if is_read else 0.7):
        return Form(in_transaction=in_transaction)
    script = rng.choice(_SCRIPTS)
    if is_read and rng.random() < 0.4:
        script = script.replace("#!lua", "#!lua flags=no-writes")
        return Form(script, rng.choice(("EVAL", "EVAL_RO", "EVAL_RO")), in_transaction)
    return Form(script, "EVAL", in_transaction)


def _from_lua(value: Any) -> Any:
    if isinstance(value, dict):
        return _from_lua(value.get("ok", []))  # cjson encodes an empty list as an object.
    if isinstance(value, list):
        return [_from_lua(each) for each in value]
    if isinstance(value, str):
        return value.encode()
    return None if value is False else value

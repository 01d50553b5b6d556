"""Finds out which definitions of search indexes a target accepts, and creates them."""

from __future__ import annotations

import shlex
from collections.abc import Container, Iterable
from contextlib import suppress
from itertools import pairwise
from secrets import token_hex

from starling.cluster.search.definitions import parse_schema, stored_arguments
from starling.cluster.spec.errors import CommandError
from starling.protocol.rdb.errors import quote_key
from starling.protocol.search_definitions import Definitions
from starling.tools.lib.client.connection import Client, ServerError, info
from starling.tools.lib.console.output import say
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.retry import is_transient

Requests = list[list[bytes]]
"""Each index's FT.CREATE, FT.ALTER and FT.SYNUPDATE requests, and then the FT.ALIASADD requests."""

_PARTS = {b"FT.SYNUPDATE": "the synonyms of the search index"}
_NO_COMMAND = ("unknown command", "cannot be imported")
_NO_INDEX = ("unknown index name", "no such index", "index not found")


def is_unknown_index(error: ServerError) -> bool:
    return any(each in error.reply.lower() for each in _NO_INDEX)


def leave_out(problems: Iterable[str], *, skips: bool) -> None:
    """Raises AdminError if there is a problem, unless the user has passed --skip-unsupported."""
    problems = [*dict.fromkeys(problems)]
    if problems and not skips:
        them = "them" if problems[1:] else "it"
        raise AdminError(f"{'; '.join(problems)}. Pass --skip-unsupported to go on without {them}")
    for problem in problems:
        say(f"warning: {problem}")


def describe_refusal(request: list[bytes], reply: str, *, skips: bool) -> str:
    """Shows the whole request if it is skipped, since the user may have no other copy of it."""
    reason = f"it has no command {request[0].decode()}" if any(map(reply.count, _NO_COMMAND)) else reply
    if skips:
        shown = shlex.join(each.decode(errors="backslashreplace") for each in request)
        return f"skipping `{shown}`, which the target refuses: {reason}"
    what = "the alias" if b"ALIAS" in request[0] else _PARTS.get(request[0], "the search index")
    return f"the target refuses {what} {quote_key(request[1])}: {reason}"


def merged(sources: Iterable[Definitions]) -> Requests:
    """Of two indexes or aliases with one name, the first counts, unless the other only extends it."""
    indexes: dict[bytes, Requests] = {}
    aliases: dict[bytes, bytes] = {}
    for source in sources:
        for name, requests in source.indexes.items():
            held = indexes.get(name, [])
            indexes[name] = requests if requests[: len(held)] == held else held
        aliases = source.aliases | aliases
    requests = [request for each in indexes.values() for request in each]
    return requests + [[b"FT.ALIASADD", *each] for each in aliases.items()]


def accepted(primary: Client, requests: Requests, *, skips: bool, kept: Container[bytes] = ()) -> Requests:
    """Returns the requests without those that leave_out() has reported. It changes nothing on the target.

    The target has its own indexes of the names in `kept`.
    """
    trial, definitions = _Trial(primary), Definitions(requests)
    result: Requests = []
    refused: list[tuple[list[bytes], str]] = []

    def passing(candidates: Requests) -> Requests:
        reasons = [(each, trial.command(each)) for each in candidates]
        refused.extend(each for each in reasons if each[1])
        return [each for each, reason in reasons if not reason]

    for name, own in definitions.indexes.items():
        schema = [each for each in own if each[0] in (b"FT.CREATE", b"FT.ALTER")]
        reasons = (trial.fields(each, own[0]) or trial.command(each) for each in schema[name in kept :])
        if reason := next(filter(None, reasons), ""):
            refused += [(each, reason) for each in schema]
        else:
            result += schema + passing([each for each in own if each not in schema])
    names = {each[1] for each in result}
    for alias, name in definitions.aliases.items():
        request = [b"FT.ALIASADD", alias, name]
        if name in names:
            result += passing([request])
        elif skips:
            refused.append((request, "its index is left out"))
    leave_out((describe_refusal(*each, skips=skips) for each in refused), skips=skips)
    return result


class _Trial:
    """Sends requests that are sure to fail, and tells from the error whether the real ones would.

    So the target's own release, modules and ACL decide. Its methods return the reason of a refusal, or "".
    """

    def __init__(self, primary: Client) -> None:
        self._primary = primary
        self._absent = b"starling-" + token_hex(8).encode()
        self._refusals: dict[bytes, str] = {b"FT.CREATE": ""}
        self._takes_writes = True

    def _error(self, request: list[bytes]) -> str | None:
        """Returns None if the target is rejecting all writes, as during an import."""
        if self._takes_writes:
            [reply] = self._primary.pipeline([request])
            if isinstance(reply, ServerError) and not is_transient(reply) and reply.code != "OOM":
                return reply.reply
        self._takes_writes = False
        return None

    def fields(self, request: list[bytes], create: list[bytes]) -> str:
        """The parser reaches a last field without a type only if it accepts everything before."""
        args = [*request[2:], self._absent]
        if request is not create:
            is_json = (b"ON", b"JSON") in pairwise(each.upper() for each in create)
            args[:2] = b"ON", b"JSON" if is_json else b"HASH", b"SCHEMA"
        error = self._error([b"FT.CREATE", self._absent, *args])
        if error is None and "starling_version" in info(self._primary, "server"):
            try:
                parse_schema(self._absent, args)
            except CommandError as refusal:
                error = refusal.reply.decode(errors="replace")
        # The extra field can be one too many.
        if error is None or f"`{self._absent.decode()}`" in error or "limited to 1024 fields" in error:
            return ""
        return error.replace(self._absent.decode(), request[1].decode(errors="replace"))

    def command(self, request: list[bytes]) -> str:
        """Checks that the command exists, and that the user may run it."""
        name = request[0]
        if name not in self._refusals:
            error = self._error([name, *[self._absent] * (len(request) - 1)]) or ""
            self._refusals[name] = error if error.startswith(("NOPERM", "ERR unknown command")) else ""
        return self._refusals[name]


def _with_same_meaning(request: list[bytes]) -> list[bytes]:
    """FT.CREATE would read a stored FILTER with another precedence."""
    with suppress(CommandError):
        if request[0] == b"FT.CREATE" and stored_arguments(request[2:]) != request[2:]:
            return [b"FT._CREATEIFNX", *request[1:]]
    return request


def create(primary: Client, definitions: Requests, *, skips: bool) -> int:
    """Returns the number of indexes that it has created. It keeps an index or alias of the same name."""
    count = 0
    for request in definitions:
        try:
            primary.call(*_with_same_meaning(request))
            count += request[0] == b"FT.CREATE"
        except ServerError as error:
            if is_transient(error):
                raise
            if "already exists" in error.reply:
                say(f"The target keeps the search index or alias {quote_key(request[1])} that it has.")
            elif "Duplicate field" not in error.reply:
                leave_out([describe_refusal(request, error.reply, skips=skips)], skips=skips)
    return count

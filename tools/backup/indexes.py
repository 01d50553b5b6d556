"""Copies the definitions of search indexes. One that cannot be copied is reported, but is no failure."""

from __future__ import annotations

import shlex
from collections.abc import Iterable
from typing import Any

from starling.protocol.rdb.errors import quote_key
from starling.tools.admin.client import Client, ServerError, as_dict, show
from starling.tools.admin.migration.retry import is_transient
from starling.tools.output import say

Requests = list[list[bytes]]
"""FT.CREATE and FT.ALTER requests, and then FT.ALIASADD requests."""

_INDEX_OPTIONS = {
    b"key_type": b"ON",
    b"filter": b"FILTER",
    b"default_language": b"LANGUAGE",
    b"language_field": b"LANGUAGE_FIELD",
    b"default_score": b"SCORE",
    b"score_field": b"SCORE_FIELD",
    b"payload_field": b"PAYLOAD_FIELD",
}
_LAST_FLAGS = (b"SORTABLE", b"UNF", b"NOINDEX")
"""FT.CREATE wants these after a field's other options, but FT.INFO has them in between."""
_VECTOR_FLAGS = (b"INDEXMISSING", *_LAST_FLAGS)


def read_from_redis(client: Client) -> Requests:
    """Rebuilds the definitions from FT.INFO, because Redis saves them in a private format."""
    found: Requests = []
    for name in sorted(_ask(client, b"FT._LIST")):
        if reply := _ask(client, b"FT.INFO", name):
            try:
                found.append(create_request(reply))
            except (LookupError, ValueError, TypeError):
                say(f"warning: skipping the search index {quote_key(name)}: its FT.INFO has an unknown form")
    if found:
        say(
            f"warning: FT.INFO on {show(client.address)} does not show aliases, synonyms, PHONETIC, "
            "TEMPORARY, EF_RUNTIME or EPSILON, so its search indexes are copied without them"
        )
    return found


def _ask(client: Client, *request: bytes) -> Any:
    try:
        return client.call(*request)
    except ServerError as error:
        if is_transient(error):
            raise
        say(f"warning: search indexes may be left out, because `{_shown(request)}` failed: {error}")
        return []


def create_request(info: list[Any]) -> list[bytes]:
    """Returns the FT.CREATE request for a reply to FT.INFO."""
    fields = as_dict(info)
    definition = as_dict(fields[b"index_definition"])
    args = [b"FT.CREATE", fields[b"index_name"]]
    for name, option in _INDEX_OPTIONS.items():
        if name in definition:
            args += [option, definition[name]]
    for option, values in (b"PREFIX", definition[b"prefixes"]), (b"STOPWORDS", fields.get(b"stopwords_list")):
        if values is not None:
            args += [option, len(values), *values]
    args += [*fields[b"index_options"], b"SCHEMA"]
    for _, identifier, _, name, _, kind, *options in fields[b"attributes"]:
        args += [identifier, b"AS", name, kind, *_field_options(kind, options)]
    return [each if isinstance(each, bytes) else b"%d" % each for each in args]


def _field_options(kind: bytes, options: list[Any]) -> list[Any]:
    if kind == b"VECTOR":
        values = as_dict([each for each in options if each not in _VECTOR_FLAGS])
        algorithm, values[b"TYPE"] = values.pop(b"algorithm"), values.pop(b"data_type")
        pairs = [each for name, value in values.items() for each in (name.upper(), value)]
        return [algorithm, len(pairs), *pairs, *(each for each in options if each in _VECTOR_FLAGS)]
    if options[:2] == [b"SEPARATOR", b""]:  # The default for JSON cannot be given.
        options = options[2:]
    return sorted((each for each in options if each != b"coord_system"), key=_LAST_FLAGS.__contains__)


def create(primary: Client, definitions: Requests) -> int:
    """Returns the number of indexes that it has created. It keeps an index or alias of the same name."""
    count = 0
    for request in definitions:
        try:
            primary.call(*request)
            count += request[0] == b"FT.CREATE"
        except ServerError as error:
            if is_transient(error):
                raise
            if "already exists" in error.reply:
                say(f"The target keeps the search index or alias {quote_key(request[1])} that it has.")
            elif "Duplicate field" not in error.reply:
                report_refusal(request, error)
    return count


def report_refusal(request: list[bytes], error: ServerError) -> None:
    """Shows the whole request, since the user may have no other copy of it."""
    say(f"warning: skipping `{_shown(request)}`, which the target refuses: {error.reply}")


def _shown(request: Iterable[bytes]) -> str:
    return shlex.join(each.decode(errors="backslashreplace") for each in request)

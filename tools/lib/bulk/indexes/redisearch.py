"""Rebuilds RediSearch's definitions from its replies, because it saves them in a private format."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Any

from starling.cluster.search.definitions import FIELD_OPTIONS, stored_arguments
from starling.cluster.spec.errors import CommandError
from starling.protocol.rdb.errors import quote_key
from starling.tools.lib.bulk.indexes.definitions import Requests, is_unknown_index
from starling.tools.lib.bulk.indexes.strings import IndexStrings
from starling.tools.lib.client.connection import Arg, Client, ServerError, as_dict, info, show
from starling.tools.lib.console.output import say
from starling.tools.lib.nodes.retry import is_transient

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
_PHONETIC = (b"PHONETIC", b"dm:en")
"""RediSearch does not say which matcher a field has."""
_PIPELINE_DEPTH = 100
_GRANT = "Give the user the ACL rules `~* +ft._list +ft.info +ft.search +ft.syndump +ft.config`"


class RedisIndexes:
    """Reads the `requests` that create a server's indexes. `gaps` describes what it could not read.

    No command lists the aliases, so it asks FT.INFO about each of the snapshot's `strings`.
    """

    def __init__(self, client: Client, strings: IndexStrings) -> None:
        self.requests: Requests = []
        self.gaps: list[str] = []
        self.is_denied = False
        self._client, self._strings = client, strings
        # A reply cannot have a line break in a name, and shows an escape sequence instead.
        self._unescaped = {
            each.replace(b"\r", rb"\r").replace(b"\n", rb"\n"): each
            for each in (b"\r", b"\n", *strings.found)
        }
        if strings.found:
            self._read()

    def _read(self) -> None:
        if not self._strings.is_complete:
            self.gaps.append("aliases may be missing, because the snapshot has too much data on its indexes")
        listed = set(map(self._original, self._ask([(b"FT._LIST",)])[0] or ()))
        indexes, aliases = {}, []
        for name, reply in self._describe([*sorted(listed), *sorted(self._strings.found - listed)]):
            try:
                # An alias may have moved to an index that is newer than the list.
                index = self._original(as_dict(reply)[b"index_name"])
                if index not in indexes:
                    indexes[index] = self._requests(index, reply)
                if name != index:
                    aliases.append([b"FT.ALIASADD", name, index])
            except LookupError, ValueError, TypeError:
                self.gaps.append(f"FT.INFO of the search index {quote_key(name)} has an unknown form")
        self.requests = [request for each in indexes.values() for request in each] + aliases
        if indexes:
            say(
                f"warning: {show(self._client.address)} does not show TEMPORARY, EF_RUNTIME or EPSILON, "
                "nor SEARCH_WINDOW_SIZE, so its search indexes are copied without them"
            )
            self._check_dialect()

    def _check_dialect(self) -> None:
        match self._client.pipeline([("FT.CONFIG", "GET", "DEFAULT_DIALECT")]):
            case [[[_, bytes(dialect)]]] if dialect != b"1":
                say(
                    f"warning: the DEFAULT_DIALECT of {show(self._client.address)} is {dialect.decode()}, "
                    "and is not copied. Set search-default-dialect to it, or queries can find other documents"
                )

    def _original(self, text: bytes) -> bytes:
        return self._unescaped.get(text, text)

    def _describe(self, names: list[bytes]) -> Iterator[tuple[bytes, list[Any]]]:
        for at in range(0, len(names), _PIPELINE_DEPTH):
            batch = names[at : at + _PIPELINE_DEPTH]
            replies = self._ask([(b"FT.INFO", name) for name in batch])
            yield from (each for each in zip(batch, replies, strict=True) if each[1])

    def _ask(self, requests: Sequence[Sequence[Arg]]) -> list[Any]:
        """Returns None in place of an error."""
        replies = self._client.pipeline(requests)
        for error in (each for each in replies if isinstance(each, ServerError)):
            if is_transient(error) and error.code != "MOVED":
                raise error
            if not (is_unknown_index(error) or self.gaps):
                self.gaps.append(f"search indexes or aliases may be missing: {error}")
            if error.code == "NOPERM" and not self.is_denied:
                self.is_denied = True
                self.gaps[-1] += f". {_GRANT}"
        return [None if isinstance(each, ServerError) else each for each in replies]

    def _requests(self, index: bytes, reply: list[Any]) -> Requests:
        requests = create_requests(reply, self._phonetic_fields(index, as_dict(reply)[b"attributes"]))
        with suppress(
            CommandError
        ):  # From Redis 8 on, a FILTER has the usual precedence, as a client's does.
            stored = stored_arguments(requests[0][2:])
            if stored != requests[0][2:] and self._major_version() >= 8:
                requests[0][2:] = stored
        groups: dict[bytes, list[bytes]] = {}
        for term, ids in as_dict(self._optional("synonyms", b"FT.SYNDUMP", index) or []).items():
            for group in ids:
                groups.setdefault(group, []).append(term)
        requests += [[b"FT.SYNUPDATE", index, group, *terms] for group, terms in groups.items()]
        return [[*map(self._original, request)] for request in requests]

    def _major_version(self) -> int:
        return int(info(self._client, "server")["redis_version"].partition(".")[0])

    def _phonetic_fields(self, index: bytes, attributes: list[list[Any]]) -> set[bytes]:
        """FT.INFO hides PHONETIC, but a phonetic query fails on a field that lacks it."""

        def accepts(field: bytes) -> bool:
            query = field + b"(zq=>{$phonetic:true})"
            return bool(self._optional("PHONETIC", b"FT.SEARCH", index, query, "LIMIT", 0, 0, "DIALECT", 2))

        names = [each[3] for each in attributes if each[5] == b"TEXT"]
        if not names or not accepts(b""):
            return set()
        return {name for name in names if accepts(b"@%b:" % re.sub(rb"[^\w\x80-\xff]", rb"\\\g<0>", name))}

    def _optional(self, what: str, command: bytes, index: bytes, *args: Arg) -> Any:
        """Asks for something that few indexes have, so a user who may not is only warned."""
        [reply] = self._client.pipeline([(command, index, *args)])
        if isinstance(reply, ServerError) and reply.code == "NOPERM":
            say(f"warning: the search index {quote_key(index)} is copied without any {what}: {reply}")
        return None if isinstance(reply, ServerError) else reply


def create_requests(info: list[Any], phonetic: set[bytes]) -> Requests:
    """Returns FT.CREATE for a reply to FT.INFO, and FT.ALTER from each field that would read as an option."""
    fields = as_dict(info)
    definition = as_dict(fields[b"index_definition"])
    args = [b"FT.CREATE", fields[b"index_name"]]
    for name, option in _INDEX_OPTIONS.items():
        if name in definition:
            args += [option, definition[name]]
    for option, values in (b"PREFIX", definition[b"prefixes"]), (b"STOPWORDS", fields.get(b"stopwords_list")):
        if values is not None:
            args += [option, len(values), *values]
    requests, keywords = [[*args, *fields[b"index_options"], b"SCHEMA"]], list[bytes]()
    for _, identifier, _, name, _, kind, *shown in fields[b"attributes"]:
        if identifier.upper() in keywords:
            requests.append([b"FT.ALTER", fields[b"index_name"], b"SCHEMA", b"ADD"])
        options = [*_PHONETIC * (name in phonetic), *_field_options(kind, shown)]
        requests[-1] += [identifier, b"AS", name, kind, *options]
        keywords = _further_options(kind, options)
    return [[each if isinstance(each, bytes) else b"%d" % each for each in request] for request in requests]


def _field_options(kind: bytes, options: list[Any]) -> list[Any]:
    if kind == b"VECTOR":
        values = as_dict([each for each in options if each not in _VECTOR_FLAGS])
        algorithm, values[b"TYPE"] = values.pop(b"algorithm"), values.pop(b"data_type")
        if b"reduced_dim" in values:
            values[b"REDUCE"] = values.pop(b"reduced_dim")
        if values.get(b"compression") == b"NO_COMPRESSION":
            del values[b"compression"]
        elif values.get(b"compression") == b"GlobalSQ8":  # Without Intel's code, Redis uses it for any kind.
            values[b"compression"] = b"LVQ8"
        pairs = [each for name, value in values.items() for each in (name.upper(), value)]
        return [algorithm, len(pairs), *pairs, *(each for each in options if each in _VECTOR_FLAGS)]
    if options[:2] == [b"SEPARATOR", b""]:  # The default for JSON cannot be given.
        options = options[2:]
    return sorted((each for each in options if each != b"coord_system"), key=_LAST_FLAGS.__contains__)


def _further_options(kind: bytes, options: list[Any]) -> list[bytes]:
    """Returns the words that FT.CREATE would take as one more option of a field."""
    own = [each.encode() for each in FIELD_OPTIONS.get(kind.decode(), ["INDEXMISSING"])]
    if kind == b"VECTOR":
        return own
    last = options[-1] if options else b""
    if last == b"SORTABLE":
        return [*_LAST_FLAGS]
    return [b"SORTABLE", b"NOINDEX", *([] if last in _LAST_FLAGS else own)]

"""The commands that define indexes and aliases.

As in Redis, they are propagated in forms that do nothing if their work is already done.
"""

from __future__ import annotations

__lazy_modules__ = ["starling.cluster.search.definitions"]

from collections.abc import Callable, Sequence
from functools import partial, wraps
from typing import TYPE_CHECKING, Any

from starling.cluster.commands.search.access import (
    check_access,
    find_index,
    search_command,
)
from starling.cluster.commands.search.deletion import delete_documents
from starling.cluster.commands.search.shards.changes import change_everywhere
from starling.cluster.search.definitions import altered_schema, parse_schema, stored_arguments
from starling.cluster.server.context import Context
from starling.cluster.server.index_definitions import adopt_propagated
from starling.cluster.session.session import Kind
from starling.cluster.spec.errors import CommandError
from starling.cluster.spec.shard_limits import SEARCH_DATABASE
from starling.protocol.resp.types import OK, Reply
from starling.protocol.search_definitions import Definitions

if TYPE_CHECKING:
    from starling.cluster.search.indexing.index import Index

Handler = Callable[..., Reply]
_OTHER_DATABASE = "Cannot delete the documents of an index on db != 0"


def _changing(
    *declaration: str, deletes: Callable[[Context], bool] | None = None, **details: Any
) -> Callable[[Handler], Handler]:
    """Declares a command whose handler changes this node. A sharded cluster runs it on its first shard."""

    def declare(handler: Handler) -> Handler:
        @wraps(handler)
        def on_any_node(ctx: Context, *args: bytes) -> Reply:
            if not ctx.server.is_spread(0):
                return handler(ctx, *args)
            deletes_documents = bool(deletes and deletes(ctx))
            if deletes_documents and ctx.db.index:
                raise CommandError(_OTHER_DATABASE)
            return change_everywhere(ctx, partial(handler, ctx, *args), deletes=deletes_documents)

        search_command(*declaration, **details)(on_any_node)
        return handler

    return declare


def _has_dd(ctx: Context) -> bool:
    return _drop_option(ctx, b"DD") == b"DD"


def _lacks_keepdocs(ctx: Context) -> bool:
    return not _drop_option(ctx, b"KEEPDOCS")


_aliasing = partial(_changing, flags="WRITE", complexity="O(1)")
"""Without DENYOOM, because an alias is the way to retire an index when memory is full."""
_building = partial(
    _changing, flags="WRITE DENYOOM", complexity="O(K) for K fields, and O(N) in the background for N keys"
)
_dropping = partial(
    _changing, flags="WRITE", acl="DANGEROUS", complexity="O(1), or O(N) to delete N documents"
)

_CREATE = """index [ON type={HASH | JSON}] [PREFIX prefixes=(count:integer prefix+)] [FILTER expression]
    [LANGUAGE language] [SCORE score:double] [STOPWORDS stopwords=(count:integer [word]+)]
    SCHEMA fields=(field type [option]+)+"""
_ALTER = "index SCHEMA ADD definition+"
_NO_TARGET = b"Unknown index name (or name is an alias itself)"


def _changed(ctx: Context, *commands: list[bytes]) -> Reply:
    ctx.server.dirty += 1
    ctx.propagate_instead(commands)
    return OK


def _check_name(ctx: Context, name: bytes) -> None:
    """A new index or alias must not take over the name by which other users reach their index."""
    for names in (ctx.server.search.indexes, ctx.server.search.aliases):
        if name in names:
            check_access(ctx, names[name].schema)


@_building("FT.CREATE", _CREATE)
def create(ctx: Context, name: bytes, *args: bytes) -> Reply:
    """Creates an index of the hashes or JSON documents whose keys have certain prefixes."""
    return _create(ctx, name, [*args], is_stored=ctx.client.kind is Kind.PRIMARY)


def _create(ctx: Context, name: bytes, args: list[bytes], *, is_stored: bool) -> Reply:
    if ctx.db.index:
        ctx.server.shard_log.add(SEARCH_DATABASE, ctx.session.last_command, ctx.client, [])
        raise CommandError("Cannot create index on db != 0")
    if name in ctx.server.search.indexes:
        raise CommandError("Index already exists")
    schema = parse_schema(name, args)
    if schema.filter and not is_stored:
        args = stored_arguments(args)
        schema = parse_schema(name, args)
    _check_name(ctx, name)
    check_access(ctx, schema)
    ctx.server.search.create(schema, args)
    return _changed(ctx, [b"FT._CREATEIFNX", name, *args])


@_building("FT._CREATEIFNX", _CREATE)
def create_if_new(ctx: Context, name: bytes, *args: bytes) -> Reply:
    """An internal command that creates an index unless it exists."""
    return OK if name in ctx.server.search.indexes else _create(ctx, name, [*args], is_stored=True)


@_building("FT.ALTER", _ALTER)
def alter(ctx: Context, name: bytes, *args: bytes) -> Reply:
    """Adds fields to an index."""
    return _alter(ctx, name, args, if_new=False)


@_building("FT._ALTERIFNX", _ALTER)
def alter_if_new(ctx: Context, name: bytes, *args: bytes) -> Reply:
    """An internal command that adds fields to an index unless it has them."""
    return _alter(ctx, name, args, if_new=True)


def _alter(ctx: Context, name: bytes, args: Sequence[bytes], *, if_new: bool) -> Reply:
    index = find_index(ctx, name, b"Unknown index name")
    schema = altered_schema(index.schema, args, if_new=if_new)
    if schema is index.schema:
        return OK
    ctx.server.search.alter(schema, args)
    return _changed(ctx, [b"FT._ALTERIFNX", schema.name, *args])


@_dropping("FT.DROPINDEX", "index [DD]", deletes=_has_dd)
def drop_index(ctx: Context, name: bytes, *_args: bytes) -> Reply:
    """Deletes an index, and with DD its documents too."""
    return _drop(ctx, name, deletes=_has_dd(ctx))


@_dropping("FT._DROPINDEXIFX", "index [DD]", deletes=_has_dd)
def drop_index_if_exists(ctx: Context, name: bytes, *args: bytes) -> Reply:
    """An internal command that runs FT.DROPINDEX if the index exists."""
    return drop_index(ctx, name, *args) if ctx.server.search.find(name) else OK


@_dropping("FT.DROP", "index [KEEPDOCS]", deletes=_lacks_keepdocs)
def drop(ctx: Context, name: bytes, *_args: bytes) -> Reply:
    """Deletes an index, and without KEEPDOCS its documents too."""
    return _drop(ctx, name, deletes=_lacks_keepdocs(ctx))


@_dropping("FT._DROPIFX", "index [KEEPDOCS]", deletes=_lacks_keepdocs)
def drop_if_exists(ctx: Context, name: bytes, *args: bytes) -> Reply:
    """An internal command that runs FT.DROP if the index exists."""
    return drop(ctx, name, *args) if ctx.server.search.find(name) else OK


def _drop_option(ctx: Context, known: bytes) -> bytes:
    """Returns the option, or b"". Older versions of redis-py send an empty argument for none."""
    args = ctx.argv[2:]
    if len(args) > 1:
        raise CommandError(b"ERR wrong number of arguments for '%b' command" % ctx.argv[0].lower())
    option = args[0].upper() if args else b""
    if option not in (b"", known, b"_FORCEKEEPDOCS"):
        raise CommandError("Unknown argument")
    return option


def _drop(ctx: Context, name: bytes, *, deletes: bool) -> Reply:
    index = find_index(ctx, name, b"Unknown Index name")
    check_access(ctx, index.schema, deletes=deletes)

    def drop_definition() -> list[list[bytes]]:
        ctx.server.search.drop(index)
        ctx.server.dirty += 1
        return [[b"FT._DROPINDEXIFX", index.schema.name, b"_FORCEKEEPDOCS"]]

    if not deletes or ctx.session.origin.stream is not None:  # Each shard has deleted its documents.
        ctx.propagate_instead(drop_definition())
        return OK
    if ctx.db.index:
        ctx.server.shard_log.add(SEARCH_DATABASE, ctx.session.last_command, ctx.client, [])
        raise CommandError(_OTHER_DATABASE)
    # The definition goes last, so that the command can be repeated after a crash or a failover.
    return delete_documents(ctx, index, drop_definition)


def _target(ctx: Context, name: bytes) -> Index:
    index = find_index(ctx, name, _NO_TARGET)
    if index.schema.name != name:
        raise CommandError(_NO_TARGET)
    return index


@_aliasing("FT.ALIASADD", "alias index")
def add_alias(ctx: Context, alias: bytes, name: bytes) -> Reply:
    """Gives an index another name."""
    index = _target(ctx, name)
    if alias in ctx.server.search.aliases:
        raise CommandError("Alias already exists")
    _check_name(ctx, alias)
    ctx.server.search.set_alias(alias, index)
    return _changed(ctx, [b"FT._ALIASADDIFNX", alias, name])


@_aliasing("FT._ALIASADDIFNX", "alias index")
def add_alias_if_new(ctx: Context, alias: bytes, name: bytes) -> Reply:
    """An internal command that gives an index an alias unless it has it."""
    return OK if ctx.server.search.aliases.get(alias) is _target(ctx, name) else add_alias(ctx, alias, name)


@_aliasing("FT.ALIASUPDATE", "alias index")
def update_alias(ctx: Context, alias: bytes, name: bytes) -> Reply:
    """Adds an alias, or moves it to another index."""
    index = _target(ctx, name)
    _check_name(ctx, alias)
    ctx.server.search.set_alias(alias, index)
    return _changed(ctx, [b"FT.ALIASUPDATE", alias, name])


@_aliasing("FT.ALIASDEL", "alias")
def delete_alias(ctx: Context, alias: bytes) -> Reply:
    """Deletes an alias."""
    aliases = ctx.server.search.aliases
    if alias not in aliases:
        find_index(ctx, alias, b"Alias does not exist")
        raise CommandError("Alias does not belong to provided spec")
    check_access(ctx, aliases[alias].schema)
    ctx.server.search.set_alias(alias, None)
    return _changed(ctx, [b"FT._ALIASDELIFX", alias])


@_aliasing("FT._ALIASDELIFX", "alias")
def delete_alias_if_exists(ctx: Context, alias: bytes) -> Reply:
    """An internal command that deletes an alias if it exists."""
    return delete_alias(ctx, alias) if alias in ctx.server.search.aliases else OK


@search_command(
    "FT._DEFINE", "definitions", flags="WRITE NOSCRIPT", acl="DANGEROUS", complexity="O(N) for N indexes"
)
def define(ctx: Context, encoded: bytes) -> Reply:
    """An internal command with which a primary of a sharded cluster propagates all definitions."""
    server = ctx.server
    if ctx.client.kind is not Kind.PRIMARY or (server.replication.primary is None and not server.loading):
        raise CommandError("ERR FT._DEFINE is only for the replication stream and the AOF")
    try:
        definitions = Definitions.decode(encoded)
    except ValueError as error:
        raise CommandError(f"ERR {error}") from None
    server.dirty += 1
    adopt_propagated(server, definitions)
    return OK

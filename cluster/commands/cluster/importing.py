"""CLUSTER IMPORT and CLUSTER IMPORTAPPLY, with which `starling import` fills each shard of a cluster.

An import is `copying`, then `complete`, and then ends. Until it ends, other clients cannot write and no key
expires, because the source still decides both. The stage is replicated and saved in order with the keys, so a
node that takes over or restarts accepts writes only if it has all the imported data.
"""

from __future__ import annotations

from starling.cluster.commands.arguments import integer_between
from starling.cluster.server.acl_errors import denied
from starling.cluster.server.context import Context
from starling.cluster.server.index_definitions import is_first_shard
from starling.cluster.server.server import Server
from starling.cluster.session.session import Kind, Session
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.protocol.resp.types import OK, Reply

COPYING, COMPLETE = "copying", "complete"
_DISCARD = [[b"FLUSHALL", b"ASYNC"], [b"FUNCTION", b"FLUSH"]]
_NOT_DATA_COMMANDS = ("eval", "fcall", "migrate", "cluster")


@command("CLUSTER IMPORT", "step={START | ABORT | COMPLETE | end={END [FORCE]}}", arity=-3, group="cluster",
         since="0.1.0", flags="WRITE ADMIN NOSCRIPT NO_MULTI", acl="-WRITE",
         complexity="O(N) for the N keys of an unfinished import")  # fmt: skip
def cluster_import(ctx: Context, *args: bytes) -> Reply:
    """Starts, aborts, completes or ends the import of another server's data into this shard."""
    server, stage = ctx.server, ctx.server.import_stage
    _require_primary(ctx)
    match [arg.upper() for arg in args]:
        case [b"START"]:
            if not stage.name and (server.stored_count() or server.scripting.libraries.has_unshared()):
                raise CommandError("ERR The cluster has keys or functions")
            if not stage.name and server.search and is_first_shard(server):
                raise CommandError("ERR The cluster has search indexes, which an import would drop")
            if server.slot_state.marks or (server.core and server.core.slot_map.own_migrations):
                raise CommandError("TRYAGAIN Slots are being migrated")
            stage.importer = ctx.session.id, server.replication.id
            stage.publish(COPYING)
            _apply(ctx, 0, _DISCARD)
            # A cluster that restarted empty and without this stage would let the source sync, and empty it.
            server.runner.after_request(server.slot_state.keys_arrived)
        case [b"ABORT"]:
            _require_importer(ctx)
            _apply(ctx, 0, _DISCARD)
            # A replica that took over between the two must not accept writes with part of the data.
            server.runner.after_request(lambda: _end(server))
        case [b"COMPLETE"]:
            if stage.name != COMPLETE:
                _require_importer(ctx)
            stage.publish(COMPLETE)
        case [b"END"] if stage.name == COPYING:
            raise CommandError("ERR The import is not complete")
        case [b"END"] | [b"END", b"FORCE"]:
            _end(server)
        case _:
            raise CommandError(SYNTAX)
    ctx.session.write_offset = server.replication.offset
    server.refresh()
    return OK


@command("CLUSTER IMPORTAPPLY", "database:integer commands={count:integer arg...}...", arity=-5,
         group="cluster", since="0.1.0", flags="WRITE DENYOOM ADMIN NOSCRIPT NO_MULTI", acl="-WRITE",
         complexity="That of the commands", doc_flags=("syscmd",))  # fmt: skip
def cluster_importapply(ctx: Context, database: bytes, *args: bytes) -> Reply:
    """Runs data commands for an import as a replica would, and returns their replies."""
    _require_primary(ctx)
    _require_importer(ctx)
    index = integer_between(database, 0, len(ctx.server.databases) - 1, "ERR DB index is out of range")
    commands, at = [], 0
    while at < len(args):
        end = at + 1 + integer_between(args[at], 1, len(args) - at - 1, SYNTAX)
        commands.append(_permitted(ctx, list(args[at + 1 : end])))
        at = end
    return _apply(ctx, index, commands)


def _end(server: Server) -> None:
    server.import_stage.publish("")
    server.slot_state.keys_arrived()
    server.refresh()


def _require_primary(ctx: Context) -> None:
    core = ctx.server.core
    if core is None:
        raise CommandError("ERR Only a cluster can import a server")
    if not core.me.owned or not core.serving[core.me.owned.bit_length() - 1]:
        raise CommandError("TRYAGAIN This node is not a serving primary")


def _require_importer(ctx: Context) -> None:
    stage = ctx.server.import_stage
    if stage.name != COPYING or not stage.is_importer(ctx.session.id):
        raise CommandError("ERR This connection has no import in progress; another one may have taken over")
    if stage.importer[1] != ctx.server.replication.id:
        # This node may have been a replica meanwhile, and lost some of the commands.
        raise CommandError("TRYAGAIN The primary has changed since the import started")


def _permitted(ctx: Context, argv: list[bytes]) -> list[bytes]:
    spec = ctx.server.runner.lookup_propagated(argv)
    if (
        spec is None
        or not (spec.writes or "readonly" in spec.flags)
        or spec.name.startswith(_NOT_DATA_COMMANDS)
        or not spec.accepts_argc(len(argv))
    ):
        raise CommandError(f"ERR The command {argv[0][:64].decode(errors='replace')!r} cannot be imported")
    if ctx.session.restricted_user is not None and (error := denied(ctx.server, ctx.session, spec, argv)):
        raise CommandError(error.decode(errors="replace"))
    return argv


def _apply(ctx: Context, database: int, commands: list[list[bytes]]) -> list[Reply]:
    """Runs the commands on all stored keys, even expired ones. They are propagated instead of the request."""
    server = ctx.server
    session = Session(0, "", "", lambda _: None, lambda: None, 0, kind=Kind.PRIMARY, user="(superuser)")
    session.no_touch = ctx.session.no_touch
    session.context = Context(server, session)
    session.context.select(database)
    ctx.propagate_instead([])
    for each in server.databases:
        each.hides_expired = False
    try:
        return [server.runner.run(session, argv) for argv in commands]
    finally:
        for each in server.databases:
            each.hides_expired = True
        session.detach()

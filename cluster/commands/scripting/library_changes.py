"""Changes of function libraries, on one shard or in the state that the whole cluster shares."""

from __future__ import annotations

from collections.abc import Mapping

from starling.cluster.commands.sharing import is_one_server, share_afterwards, shares_access
from starling.cluster.core.data.shared_content import Key, Kind
from starling.cluster.scripting.libraries import Libraries, Library, LibraryError
from starling.cluster.scripting.values import c_text
from starling.cluster.server.context import Context
from starling.cluster.server.shared.draft import Draft, Plan
from starling.cluster.server.shared.entries import shared_entry
from starling.cluster.session.session import Kind as ClientKind
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.protocol.resp.types import OK, Reply


def load_into(libraries: Libraries, args: tuple[bytes, ...]) -> bytes:
    """Runs FUNCTION LOAD with these arguments, and returns the library's name."""
    *options, code = args
    for option in options:
        if option.upper() != b"REPLACE":
            raise CommandError(b"ERR Unknown option given: " + c_text(option))
    try:
        return libraries.load(code, replaces=bool(options)).encode("latin-1")
    except LibraryError as error:
        raise CommandError(str(error).encode("latin-1")) from error


def plan_load(ctx: Context, args: tuple[bytes, ...]) -> Plan:
    scripting = ctx.server.scripting
    trial = Libraries(scripting.runtime)
    trial.by_name = scripting.libraries.by_name
    scripting.schedule_gc()
    name = load_into(trial, args)

    def plan(draft: Draft) -> Reply:
        if len(args) == 1 and draft.value((Kind.LIBRARY, name), None):
            raise CommandError(b"ERR Library '%b' already exists" % name)
        draft.written[Kind.LIBRARY, name] = args[-1]
        return name

    return plan


def plan_delete(ctx: Context, args: tuple[bytes, ...]) -> Plan:
    if len(args) != 1:
        raise CommandError(SYNTAX)
    key = Kind.LIBRARY, args[0]

    def plan(draft: Draft) -> Reply:
        if not draft.value(key, None) and key not in _codes(ctx.server.scripting.libraries.by_name):
            raise CommandError("ERR Library not found")
        draft.written[key] = None
        return OK

    return plan


def _key(name: str) -> Key:
    return Kind.LIBRARY, name.encode("latin-1")


def _codes(libraries: Mapping[str, Library]) -> dict[Key, bytes]:
    return {_key(name): each.code for name, each in libraries.items()}


def is_repeat(ctx: Context, name: str, code: bytes | None) -> bool:
    """Whether the client loads or deletes a library as it has just done on another primary, which has shared
    that. The request must then succeed here too.
    """
    server, key = ctx.server, _key(name)
    if server.sharing is None or ctx.session.kind is ClientKind.PRIMARY or is_one_server(ctx):
        return False
    return _codes(server.scripting.libraries.by_name).get(key) == code and server.sharing.claim(key)


def libraries_changed(ctx: Context, before: Mapping[str, Library], reply: Reply) -> Reply:
    """Completes a FUNCTION write, and returns its `reply` once a self-managing cluster has shared it."""
    server, core, sharing = ctx.server, ctx.server.core, ctx.server.sharing
    server.dirty += 1
    if core is None or sharing is None or ctx.session.kind is ClientKind.PRIMARY:
        return reply
    libraries, content = server.scripting.libraries.by_name, core.shared.content
    # A library that is loaded again counts too, because only this shard may have had it.
    names = {name for name in {*before, *libraries} if before.get(name) is not libraries.get(name)}
    codes = _codes(libraries)
    changed = {key: codes.get(key) for key in map(_key, sorted(names))}
    for key in changed:
        sharing.claim(key)
    is_shared = all((entry := shared_entry(content, key)) and entry.value == changed[key] for key in changed)
    if (is_shared and not ctx.server.runner.is_nested()) or server.slot_state.import_stage.name:
        return reply
    sharing.hold_libraries(ctx.session, changed)
    if not shares_access(ctx):
        sharing.release_libraries(ctx.session)
        return reply
    return share_afterwards(ctx, [lambda draft: draft.written.update(changed)], reply)

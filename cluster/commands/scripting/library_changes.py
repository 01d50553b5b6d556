"""Changes of function libraries, on one shard or in the state that the whole cluster shares."""

from __future__ import annotations

from collections.abc import Mapping

from starling.cluster.commands.sharing import share_afterwards, shares_changes
from starling.cluster.core.data.shared_content import Key, Kind
from starling.cluster.scripting.libraries import Libraries, Library, LibraryError
from starling.cluster.scripting.values import c_text
from starling.cluster.server.context import Context
from starling.cluster.server.shared.draft import Draft, Plan
from starling.cluster.server.shared.entries import UNSHARED, shared_entry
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


def _codes(libraries: Mapping[str, Library]) -> dict[Key, bytes]:
    return {(Kind.LIBRARY, name.encode("latin-1")): each.code for name, each in libraries.items()}


def libraries_changed(ctx: Context, before: Mapping[str, Library], reply: Reply) -> Reply:
    """Completes a FUNCTION write, and returns its `reply` now or later.

    On standalone-port, a change of a shared library is shared too. Elsewhere it stays in this shard. Loading
    a deleted library lifts its tombstone, which would delete it again at the next failover.
    """
    server, core = ctx.server, ctx.server.core
    server.dirty += 1
    if core is None or server.sharing is None or ctx.session.kind is ClientKind.PRIMARY:
        return reply
    codes = _codes(server.scripting.libraries.by_name)
    keys = {key for key, _ in _codes(before).items() ^ codes.items()}
    if ctx.session.origin.stream is None:
        keys = {key for key in keys if shared_entry(core.shared.content, key)}
    else:  # A routed client needs its libraries on all shards, also one that only this shard had before.
        libraries = server.scripting.libraries.by_name.items()
        keys.update(_codes({name: each for name, each in libraries if each is not before.get(name)}))
    if not keys or server.slot_state.import_stage.name:
        return reply
    server.sharing.keep_libraries(keys)
    is_shared = shares_changes(ctx)

    def plan(draft: Draft) -> None:
        for key in sorted(keys):
            if is_shared:
                draft.written[key] = codes.get(key)
            elif key in codes and draft.value(key, UNSHARED) is None:
                draft.written[key] = UNSHARED

    return reply if core.shared.why_unavailable else share_afterwards(ctx, [plan], reply)

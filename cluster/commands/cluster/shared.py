"""CLUSTER SHARED, which changes users, directives and libraries on all members, present and future."""

from __future__ import annotations

from typing import Final

from starling.cluster.commands.cluster.members import core_of
from starling.cluster.commands.cluster.nodes import NONDETERMINISTIC
from starling.cluster.commands.helptext import wrong_subcommand
from starling.cluster.commands.scripting.library_changes import plan_delete, plan_load
from starling.cluster.commands.server.acl import plan_deluser, plan_setuser
from starling.cluster.commands.server.config import plan_set, plan_unset
from starling.cluster.commands.sharing import NESTED, await_agreement, require_command, share
from starling.cluster.core.core import Core
from starling.cluster.core.data.shared_content import Kind
from starling.cluster.core.data.shared_io import NOT_SHARED
from starling.cluster.server.context import Context
from starling.cluster.server.redaction import may_read_secrets
from starling.cluster.server.shared.entries import DEFAULT_USER, KIND_NAMES, REQUIREPASS, shared_entries
from starling.cluster.server.shared.files import FileReport
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import CommandError
from starling.cluster.spec.options import SECRETS
from starling.protocol.resp.types import Reply

_CHANGES: Final = {
    (b"CONFIG", b"SET"): ("config|set", plan_set),
    (b"CONFIG", b"UNSET"): ("config|set", plan_unset),
    (b"ACL", b"SETUSER"): ("acl|setuser", plan_setuser),
    (b"ACL", b"DELUSER"): ("acl|deluser", plan_deluser),
    (b"FUNCTION", b"LOAD"): ("function|load", plan_load),
    (b"FUNCTION", b"DELETE"): ("function|delete", plan_delete),
}
_READERS: Final = {Kind.DIRECTIVE: "config|get", Kind.USER: "acl|list", Kind.LIBRARY: "function|list"}


@command(
    "CLUSTER SHARED",
    "subcommand={STATUS | FILES | list={LIST kind=[DIRECTIVE | USER | LIBRARY]} | "
    "change={command={CONFIG | ACL | FUNCTION} action arg+}}",
    arity=-3,
    group="cluster",
    since="1.0.0",
    flags="ADMIN NOSCRIPT LOADING STALE",
    complexity="O(N) for N shared entries",
    tips=NONDETERMINISTIC,
)
def cluster_shared(ctx: Context, *args: bytes) -> Reply:
    """Shows or changes the users, directives and function libraries of a whole self-managing cluster."""
    if len(args) == 1 and args[0].upper() == b"FILES":
        return _files(ctx)
    core = core_of(ctx)
    match [arg.upper() for arg in args[:3]]:
        case [b"STATUS"]:
            return _status(ctx, core)
        case [b"LIST"]:
            return _list(ctx, core, list(_READERS))
        case [b"LIST", b"DIRECTIVE" | b"USER" | b"LIBRARY" as kind]:
            return _list(ctx, core, [Kind[kind.decode()]])
        case [family, action, _] if (family, action) in _CHANGES:
            name, make_plan = _CHANGES[family, action]
            require_command(ctx, name, "CLUSTER SHARED")
            if reason := core.shared.why_unavailable:
                raise CommandError(reason)
            if ctx.server.runner.is_nested():
                raise CommandError(NESTED)
            return share(ctx, make_plan(ctx, args[2:]))
    raise wrong_subcommand(ctx)


def _status(ctx: Context, core: Core) -> Reply:
    sharing, user = ctx.server.sharing, ctx.session.restricted_user
    shows_values = user is None or any(each.permits("config|get") for each in user.selectors)
    return {
        b"version": core.shared.content.version,
        b"current": int(core.shared.is_current),
        b"unavailable": core.shared.why_unavailable.removeprefix(f"{NOT_SHARED} ").encode(),
        b"differences": [
            {
                b"kind": KIND_NAMES[kind].encode(),
                b"name": name,
                b"state": state.encode(),
                b"detail": detail.encode(errors="surrogateescape") if shows_values else b"",
            }
            for (kind, name), state, detail in (sharing.differences() if sharing is not None else ())
        ],
    }


def _files(ctx: Context) -> Reply:
    """This needs no cluster mode, since `starling config diff` also takes a plain server."""
    require_command(ctx, "config|get", "CLUSTER SHARED")
    server, user = ctx.server, ctx.session.restricted_user
    if server.runner.is_nested():
        raise CommandError("ERR CLUSTER SHARED FILES waits for the disk, which a transaction cannot do")
    argv = [b"acl", b"list"]
    spec = server.runner.lookup(argv)
    shows_users = spec is not None and spec.name == "acl|list" and (user is None or user.allows(spec, argv))

    def reply(report: FileReport) -> Reply:
        shared = {*shared_entries(server.core.shared.in_force)} if server.core else set()
        shared |= {REQUIREPASS} if DEFAULT_USER in shared else set()
        sharing = server.sharing
        return {
            b"error": report.error.encode(errors="surrogateescape"),
            b"config-file": report.config_file.encode(errors="surrogateescape"),
            b"acl-file": report.acl_file.encode(errors="surrogateescape"),
            b"has-includes": int(report.has_includes),
            b"lists-users": int(report.lists_users),
            b"stores-access": int(server.host.local_changes.is_lasting),
            b"free-bytes": report.free_bytes,
            b"differences": [
                {
                    b"kind": KIND_NAMES[key[0]].encode(),
                    b"name": key[1],
                    b"configured": configured,
                    b"in-force": in_force,
                    b"source": source.encode(),
                    b"edited": int(
                        is_edited or bool(configured is None and sharing and sharing.has_stated(key))
                    ),
                    b"shared": int(key in shared),
                    b"stored": int(server.host.local_changes.has(key)),
                }
                for key, configured, in_force, source, is_edited in report.differences
                if shows_users or key[0] != Kind.USER
            ],
        }

    return await_agreement(ctx, lambda done: server.host.compare_files(lambda report: done(reply(report))))


def _list(ctx: Context, core: Core, kinds: list[Kind]) -> Reply:
    for each in kinds:
        require_command(ctx, _READERS[each], "CLUSTER SHARED")
    hidden = () if may_read_secrets(ctx.client.restricted_user) else SECRETS
    sharing = ctx.server.sharing
    assert sharing is not None
    return [
        {
            b"kind": KIND_NAMES[kind].encode(),
            b"name": name,
            b"value": entry.value,
            b"version": entry.version,
            b"replaced": " ".join(sharing.replaced_passwords((kind, name))).encode(),
        }
        for (kind, name), entry in sorted(shared_entries(core.shared.content).items())
        if kind in kinds and not (kind == Kind.DIRECTIVE and entry.value and name in hidden)
    ]

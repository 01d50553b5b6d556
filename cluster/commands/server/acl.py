"""The ACL subcommands, which manage users and their permissions.

Source: https://redis.io/docs/latest/operate/oss_and_stack/management/security/acl/
"""

from __future__ import annotations

from functools import partial

from starling.cluster.commands.arguments import integer
from starling.cluster.commands.helptext import help_of, wrong_subcommand
from starling.cluster.commands.sharing import (
    is_one_server,
    share_afterwards,
    share_or_run,
    shares_access,
    store_here,
)
from starling.cluster.core.data.shared_content import Kind
from starling.cluster.server.acl_errors import denial_text
from starling.cluster.server.context import Context
from starling.cluster.server.shared.draft import Draft, Plan
from starling.cluster.server.shared.entries import user_value
from starling.cluster.server.shared.files import EditedError
from starling.cluster.session.acl.join_keys import join_keys_in
from starling.cluster.session.acl.rules import (
    channels_text,
    commands_text,
    every_category,
    every_command,
    keys_text,
)
from starling.cluster.session.acl.selector import Selector
from starling.cluster.session.acl.users import DEFAULT, UserError
from starling.cluster.spec.command import ON_ALL_NODES, command, container
from starling.cluster.spec.errors import CommandError
from starling.protocol.resp.types import OK, Reply, SetReply

NON_ADMIN = "NOSCRIPT LOADING STALE"
ADMIN = "ADMIN NOSCRIPT LOADING STALE"
LOG_COUNT_DEFAULT = 10
SECRET_BITS = 256
SECRET_BITS_MAX = 4096
NO_FILE = (
    "ERR This Redis instance is not configured to use an ACL file. You may want to specify users via the ACL "
    "SETUSER command and then issue a CONFIG REWRITE (assuming you have a Redis configuration file set) in "
    "order to store users in the Redis configuration."
)

container("ACL", "Manages users and their permissions", group="server", since="6.0.0")


@command("ACL HELP", group="server", since="6.0.0", flags="LOADING STALE")
def acl_help(_ctx: Context) -> Reply:
    """Lists the ACL subcommands."""
    return help_of("ACL")


@command("ACL WHOAMI", group="server", since="6.0.0", flags=NON_ADMIN)
def acl_whoami(ctx: Context) -> Reply:
    """Returns the name of this connection's user."""
    return ctx.session.user.encode(errors="surrogateescape")


@command("ACL USERS", group="server", since="6.0.0", flags=ADMIN, complexity="O(N) for N users")
def acl_users(ctx: Context) -> Reply:
    """Lists the users' names."""
    return [user.name for user in ctx.server.users]


@command("ACL LIST", group="server", since="6.0.0", flags=ADMIN, complexity="O(N) for N users")
def acl_list(ctx: Context) -> Reply:
    """Lists the users and their rules in config file format."""
    return [f"user {line}".encode(errors="surrogateescape") for line in ctx.server.users.lines()]


@command(
    "ACL GETUSER",
    "username",
    group="server",
    since="6.0.0",
    flags=ADMIN,
    complexity="O(N) for the N passwords, commands and patterns that the user has",
    history=(("6.2.0", "Adds channel patterns."), ("7.0.0", "Adds selectors; patterns are shown as rules.")),
)
def acl_getuser(ctx: Context, name: bytes) -> Reply:
    """Returns a user's flags, password hashes and permissions."""
    user = ctx.server.users.get(name)
    if user is None:
        return None
    root, *others = user.selectors
    return {
        b"flags": SetReply([*user.flags()]),
        b"passwords": [*user.passwords],
        **_permissions(root),
        b"selectors": [_permissions(selector) for selector in others],
    }


def _permissions(selector: Selector) -> dict[bytes, Reply]:
    return {
        b"commands": commands_text(selector),
        b"keys": keys_text(selector),
        b"channels": channels_text(selector),
    }


@command(
    "ACL SETUSER",
    "username [rule+]",
    group="server",
    since="6.0.0",
    flags=ADMIN,
    tips=ON_ALL_NODES,
    complexity="O(N) for N rules",
    history=(
        ("6.2.0", "Adds channel patterns."),
        ("7.0.0", "Adds selectors, and read-only and write-only key patterns."),
    ),
)
def acl_setuser(ctx: Context, name: bytes, *rules: bytes) -> Reply:
    """Creates a user or changes a user's rules."""
    plan = _plan_rules(ctx, name, rules, may_repeat=not is_one_server(ctx))
    return share_or_run(ctx, plan, lambda: _set_user(ctx, name, rules))


def plan_setuser(ctx: Context, args: tuple[bytes, ...]) -> Plan:
    return _plan_rules(ctx, args[0], args[1:], may_repeat=False)


def _plan_rules(ctx: Context, name: bytes, rules: tuple[bytes, ...], *, may_repeat: bool) -> Plan:
    if ctx.server.core is not None:
        ctx.server.users.join_keys |= join_keys_in(rules)
    changes = ctx.server.host.local_changes
    # A transaction runs the command on this node first.
    before, was_changed = user_value(ctx.server.users.get(name)), changes.has((Kind.USER, name))
    return lambda draft: draft.set_user(
        name, rules, before, overrides=was_changed and changes.has((Kind.USER, name)), may_repeat=may_repeat
    )


def _set_user(ctx: Context, name: bytes, rules: tuple[bytes, ...]) -> Reply:
    try:
        ctx.server.users.set(name, rules)
    except UserError as error:
        raise _reply(error) from error
    ctx.server.host.local_changes.users_changed([name], rules)
    ctx.server.acl_changed()
    return OK


def _reply(error: UserError) -> CommandError:
    return CommandError(f"ERR {error}".encode(errors="surrogateescape"))


@command("ACL DELUSER", "username+", group="server", since="6.0.0", flags=ADMIN, tips=ON_ALL_NODES,
         complexity="O(1) for each user, and O(N) for N clients")  # fmt: skip
def acl_deluser(ctx: Context, *names: bytes) -> Reply:
    """Removes users, and closes their connections."""
    plan, sharing = plan_deluser(ctx, names), ctx.server.sharing
    if sharing is not None and not is_one_server(ctx):
        repeated = sum(sharing.claim((Kind.USER, name)) for name in names)
        plan = partial(Draft.delete_users, names=names, count=repeated)
    return share_or_run(ctx, plan, lambda: _delete_users(ctx, names))


def plan_deluser(_ctx: Context, names: tuple[bytes, ...]) -> Plan:
    if DEFAULT in names:
        raise CommandError("ERR The 'default' user cannot be removed")
    return lambda draft: draft.delete_users(names)


def _delete_users(ctx: Context, names: tuple[bytes, ...]) -> Reply:
    removed = sum(map(ctx.server.users.remove, names))
    ctx.server.host.local_changes.users_changed(names)
    ctx.server.acl_changed()
    return removed


@command("ACL CAT", "[categoryname]", group="server", since="6.0.0", flags=NON_ADMIN,
         complexity="O(1) for the categories, O(N) for N commands in one category")  # fmt: skip
def acl_cat(ctx: Context, *name: bytes) -> Reply:
    """Lists the ACL categories, or the commands in one category."""
    if len(name) > 1:
        raise wrong_subcommand(ctx)
    if not name:
        return [category.encode() for category in every_category()]
    category_name = name[0].lower().decode(errors="replace")
    if category_name not in every_category():
        raise CommandError(b"ERR Unknown category '%b'" % name[0])
    names = [spec.name.encode() for spec in every_command() if category_name in spec.categories]
    # Redis lists a module's commands as they were registered, which RediSearch does in upper case.
    return [each.upper() if each.startswith(b"ft.") else each for each in names]


@command("ACL DRYRUN", "username command [arg+]", group="server", since="7.0.0", flags=ADMIN)
def acl_dryrun(ctx: Context, name: bytes, *argv: bytes) -> Reply:
    """Checks whether a user may run a command, without running it."""
    user = ctx.server.users.get(name)
    if user is None:
        raise CommandError(b"ERR User '%b' not found" % name)
    spec = ctx.server.runner.lookup(argv)
    if spec is None:
        raise CommandError(b"ERR Command '%b' not found" % argv[0])
    if not spec.accepts_argc(len(argv)):
        raise CommandError(f"ERR wrong number of arguments for '{spec.name}' command")
    denial = user.denial(spec, list(argv))
    return OK if denial is None else denial_text(denial, name, spec, list(argv))


@command("ACL GENPASS", "[bits:integer]", group="server", since="6.0.0", flags=NON_ADMIN)
def acl_genpass(ctx: Context, *args: bytes) -> Reply:
    """Generates a secure random password."""
    if len(args) > 1:
        raise wrong_subcommand(ctx)
    message = (
        "ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up "
        f"to {SECRET_BITS_MAX}"
    )
    bits = integer(args[0]) if args else SECRET_BITS
    if not 0 < bits <= SECRET_BITS_MAX:
        raise CommandError(message)
    digits = (bits + 3) // 4
    return ctx.server.host.secret((digits + 1) // 2).hex()[:digits].encode()


@command("ACL LOG", "operation=[count:integer | RESET]", group="server", since="6.0.0", flags=ADMIN,
         complexity="O(N) for N entries shown",
         history=(("7.2.0", "Adds entry-id, timestamp-created and timestamp-last-updated."),))  # fmt: skip
def acl_log(ctx: Context, *args: bytes) -> Reply:
    """Lists recent ACL denials, newest first, or clears the log."""
    if len(args) > 1:
        raise wrong_subcommand(ctx)
    denials = ctx.server.acl_log
    if args and args[0].upper() == b"RESET":
        denials.entries.clear()
        return OK
    count = max(0, integer(args[0])) if args else LOG_COUNT_DEFAULT
    return [
        {
            b"count": entry.count,
            b"reason": entry.reason.encode(),
            b"context": entry.context.encode(),
            b"object": entry.name,
            b"username": entry.username,
            b"age-seconds": (ctx.clock.monotonic_ms() - entry.at_ms) / 1000,
            b"client-info": entry.client,
            b"entry-id": entry.entry_id,
            b"timestamp-created": entry.created_ms,
            b"timestamp-last-updated": entry.unix_ms,
        }
        for entry in denials.entries[:count]
    ]


@command("ACL LOAD", group="server", since="6.0.0", flags=ADMIN, complexity="O(N) for N users")
def acl_load(ctx: Context) -> Reply:
    """Reloads the users from the ACL file."""
    server, path = ctx.server, _file(ctx)
    try:
        text = server.host.read_users()
        loaded = server.users.parse(text, path)
    except OSError as error:
        raise CommandError(f"ERR Error loading ACLs, opening file '{path}': {error.strerror}") from error
    except UserError as error:
        raise _reply(error) from error
    sharing = server.sharing
    plan = store_here if sharing is None else sharing.take_own_users(loaded, text)
    # The file is in force here even if the cluster cannot agree now, as it would be after a restart.
    server.users.replace(text, path)
    server.host.users_loaded(text)
    if sharing is not None:
        sharing.reapply_users()
    server.acl_changed()
    return share_afterwards(ctx, [plan if shares_access(ctx) else store_here], OK)


@command(
    "ACL SAVE", group="server", since="6.0.0", flags=ADMIN, tips=ON_ALL_NODES, complexity="O(N) for N users"
)
def acl_save(ctx: Context) -> Reply:
    """Writes the users to the ACL file."""
    if is_one_server(ctx) and not ctx.server.options.aclfile:
        return OK
    _file(ctx)
    try:
        ctx.server.host.save_users()
    except EditedError as error:
        raise CommandError(f"ERR Saving ACL file: {error.strerror}".encode(errors="replace")) from error
    except OSError as error:
        ctx.server.host.log("warning", f"Saving ACL file: {error.strerror}")
        raise CommandError(
            "ERR There was an error trying to save the ACLs. Please check the server logs for more "
            "information"
        ) from error
    return OK


def _file(ctx: Context) -> str:
    """Returns the path of the ACL file. Raises CommandError if none is configured."""
    path: str = ctx.server.options.aclfile
    if not path:
        raise CommandError(NO_FILE)
    return path

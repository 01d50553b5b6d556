"""The MODULE subcommands. Starling cannot load Redis modules, but lists those that it has built in.

Source: https://redis.io/docs/latest/commands/module-list/
"""

from __future__ import annotations

from starling.cluster.commands.helptext import help_of
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command, container
from starling.cluster.spec.errors import CommandError
from starling.cluster.spec.modules import MODULE_LIST, MODULE_OF_GROUP
from starling.protocol.resp.types import Reply

LOADS = "ADMIN NOSCRIPT NO_ASYNC_LOADING PROTECTED"

container("MODULE", "Provides stubs for the Redis module commands", group="server", since="4.0.0")


@command("MODULE HELP", group="server", since="5.0.0", flags="LOADING STALE")
def module_help(_ctx: Context) -> Reply:
    """Lists the MODULE subcommands."""
    return help_of("MODULE")


@command("MODULE LIST", group="server", since="4.0.0", flags="ADMIN NOSCRIPT",
         tips=("nondeterministic_output_order",))  # fmt: skip
def module_list(_ctx: Context) -> Reply:
    """Lists the Redis modules whose commands are built in."""
    return MODULE_LIST


@command("MODULE LOAD", "path [arg+]", group="server", since="4.0.0", flags=LOADS)
def module_load(ctx: Context, path: bytes, *_arguments: bytes) -> Reply:
    """Fails with an error, because Redis modules cannot be loaded."""
    ctx.server.host.log(
        "warning", f"Module {path.decode(errors='replace')} not loaded: Redis modules are not supported"
    )
    raise CommandError("ERR Error loading the extension. Please check the server logs.")


@command("MODULE LOADEX", "path [configs=CONFIG+ {name value}] [args=ARGS (arg)+]", group="server",
         since="7.0.0", flags=LOADS)  # fmt: skip
def module_loadex(ctx: Context, path: bytes, *_arguments: bytes) -> Reply:
    """Fails with an error, because Redis modules cannot be loaded."""
    return module_load(ctx, path)


@command("MODULE UNLOAD", "name", group="server", since="4.0.0", flags=LOADS)
def module_unload(_ctx: Context, name: bytes) -> Reply:
    """Fails with an error, because a built-in module cannot be unloaded."""
    if any(name == each.name.encode() for each in MODULE_OF_GROUP.values()):
        raise CommandError(
            "ERR Error unloading module: the module exports one or more module-side data types, can't unload"
        )
    raise CommandError("ERR Error unloading module: no such module with that name")

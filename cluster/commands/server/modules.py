"""The MODULE subcommands. Starling cannot load Redis modules, but many tools call MODULE LIST.

Source: https://redis.io/docs/latest/commands/module-list/
"""

from __future__ import annotations

from starling.cluster.commands.helptext import help_of
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command, container
from starling.cluster.spec.errors import CommandError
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
    """Returns an empty list, because Redis modules are not supported."""
    return []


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
def module_unload(_ctx: Context, _name: bytes) -> Reply:
    """Fails with an error, because no Redis module is ever loaded."""
    raise CommandError("ERR Error unloading module: no such module with that name")

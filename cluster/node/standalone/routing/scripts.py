"""Makes the entry node's script cache stand in for all shards, including those that are added later."""

from __future__ import annotations

from starling.cluster.engine.command_table import CommandEntry
from starling.cluster.engine.routed import cache_script
from starling.cluster.node.standalone.routing.request import Options, Request
from starling.cluster.server.server import Server


def attach_script(server: Server, request: Request, entry: CommandEntry, argv: list[bytes]) -> None:
    """Caches the source of an EVAL here, or makes `request` bring that of an EVALSHA to its node."""
    scripts = server.scripting.scripts
    if entry.name in ("eval", "eval_ro"):
        if scripts.find_by_source(argv[1]) is None and not server.scripting.is_suspended:
            cache_script(server, argv[1])
    elif entry.name in ("evalsha", "evalsha_ro") and (script := scripts.find(argv[1])) is not None:
        scripts.touch(script)
        request.options = request.options or Options()
        request.options.scripts[script.name] = script.text

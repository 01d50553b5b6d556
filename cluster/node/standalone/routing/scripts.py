"""Makes the script caches of all nodes act as one. The entry node fetches a script that it lacks from the
others, and brings it to the node that is to run it.
"""

from __future__ import annotations

from collections.abc import Generator, Iterable
from functools import partial
from typing import Final

from starling.cluster.engine.command_table import CommandEntry
from starling.cluster.engine.routed import FIND_SCRIPTS, cache_script, script_fields
from starling.cluster.node.standalone.routing.request import (
    Options,
    Procedure,
    Request,
    decode,
    is_error,
    to_pieces,
)
from starling.cluster.node.standalone.routing.survey import Survey
from starling.cluster.server.server import Server

BY_SHA: Final = ("evalsha", "evalsha_ro")
_SHA_BYTES: Final = 40
Sources = dict[bytes, list[bytes]]
"""The script_fields() of scripts, by SHA-1."""


def attach_script(server: Server, request: Request, entry: CommandEntry, argv: list[bytes]) -> bool:
    """Caches the source of an EVAL here, or makes `request` bring that of an EVALSHA to its node. Returns
    False if that must be fetched first.
    """
    scripts = server.scripting.scripts
    if entry.name in ("eval", "eval_ro"):
        if scripts.find_by_source(argv[1]) is None and not server.scripting.is_suspended:
            cache_script(server, argv[1])
    elif entry.name in BY_SHA:
        script = scripts.find(argv[1])
        if script is None:
            return False
        scripts.touch(script)
        request.options = request.options or Options()
        request.options.scripts[script.name] = script_fields(server, script)
    return True


def fetch(survey: Survey, names: Iterable[bytes]) -> Generator[list[Request], None, Sources]:
    """Returns the scripts that only other nodes have. They are cached here too, once no script is running."""
    server = survey.tunnels.server
    find = server.scripting.scripts.find
    missing = sorted({name.lower() for name in names if len(name) == _SHA_BYTES and find(name) is None})
    found: Sources = {}

    def collect(part: Request) -> bool:
        if not is_error(part.reply):
            found.update({name: fields for name, *fields in decode(part.reply)})
        return len(found) == len(missing)

    if missing:
        for part in (yield from survey.ask([FIND_SCRIPTS, *missing], is_enough=collect)):
            collect(part)
    for fields in found.values():
        server.runner.when_idle(partial(cache_script, server, *fields))
    return found


def fetch_and_run(survey: Survey, request: Request) -> Procedure:
    request.options = Options()
    request.options.scripts = yield from fetch(survey, request.argv[1:2])
    yield [request]
    return request.reply


def exists(survey: Survey, argv: list[bytes]) -> Procedure:
    found, scripts = (yield from fetch(survey, argv[2:])), survey.tunnels.server.scripting.scripts
    return to_pieces([int(name.lower() in found or scripts.find(name) is not None) for name in argv[2:]])

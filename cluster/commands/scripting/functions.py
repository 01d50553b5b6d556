"""The FUNCTION subcommands. Function libraries are persisted and replicated like keys.

Source: https://redis.io/docs/latest/develop/programmability/functions-intro/
"""

from __future__ import annotations

from starling.cluster.commands.arguments import check_flush_mode
from starling.cluster.commands.helptext import help_of
from starling.cluster.commands.scripting.cache import ON_ALL_SHARDS, ON_ANY_SHARD, kill
from starling.cluster.commands.scripting.library_changes import is_repeat, libraries_changed, load_into
from starling.cluster.scripting.libraries import Library, LibraryError
from starling.cluster.scripting.values import c_text
from starling.cluster.server.context import Context
from starling.cluster.server.scripting import busy_error
from starling.cluster.spec.command import command, container
from starling.cluster.spec.errors import CommandError
from starling.protocol.glob import matcher
from starling.protocol.rdb.errors import BadFooter, CorruptPayload
from starling.protocol.rdb.functions import dump_functions, parse_functions
from starling.protocol.rdb.versions import is_newer_payload
from starling.protocol.resp.types import OK, MapReply, Reply, SetReply, Status

container("FUNCTION", "Manages function libraries", group="scripting", since="7.0.0")


@command("FUNCTION DELETE", "library-name", group="scripting", since="7.0.0", flags="NOSCRIPT WRITE",
         tips=ON_ALL_SHARDS)  # fmt: skip
def function_delete(ctx: Context, name: bytes) -> Reply:
    """Removes a library of functions."""
    before = ctx.server.scripting.libraries.by_name
    if is_repeat(ctx, name.decode("latin-1"), None):
        return OK
    if not ctx.server.scripting.libraries.delete(name.decode("latin-1")):
        raise CommandError("ERR Library not found")
    ctx.server.scripting.schedule_gc()
    return libraries_changed(ctx, before, OK)


@command("FUNCTION FLUSH", "[ASYNC | SYNC]", group="scripting", since="7.0.0", flags="NOSCRIPT WRITE",
         tips=ON_ALL_SHARDS, complexity="O(N) for N functions")  # fmt: skip
def function_flush(ctx: Context, *args: bytes) -> Reply:
    """Removes all libraries of functions."""
    check_flush_mode(args, "ERR FUNCTION FLUSH only supports SYNC|ASYNC option")
    before = ctx.server.scripting.libraries.by_name
    ctx.server.scripting.libraries.by_name = {}
    ctx.server.scripting.schedule_gc()
    return libraries_changed(ctx, before, OK)


@command("FUNCTION LOAD", "[REPLACE] function-code", group="scripting", since="7.0.0",
         flags="NOSCRIPT WRITE DENYOOM", tips=ON_ALL_SHARDS,
         complexity="O(1) plus the compilation time")  # fmt: skip
def function_load(ctx: Context, *args: bytes) -> Reply:
    """Adds a library of functions."""
    before = ctx.server.scripting.libraries.by_name
    for name, library in before.items():
        if args == (library.code,) and is_repeat(ctx, name, library.code):
            return name.encode("latin-1")
    return libraries_changed(ctx, before, load_into(ctx.server.scripting.libraries, args))


@command("FUNCTION RESTORE", "serialized-value policy=[FLUSH | APPEND | REPLACE]", group="scripting",
         since="7.0.0", flags="NOSCRIPT WRITE DENYOOM", tips=ON_ALL_SHARDS,
         complexity="O(N) for N functions")  # fmt: skip
def function_restore(ctx: Context, payload: bytes, *args: bytes) -> Reply:
    """Loads libraries from a FUNCTION DUMP payload."""
    policy = args[0].upper() if args else b"APPEND"
    if len(args) > 1 or policy not in (b"APPEND", b"FLUSH", b"REPLACE"):
        raise CommandError("ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.")
    libraries = ctx.server.scripting.libraries
    before = libraries.by_name
    try:
        sources = parse_functions(payload, relaxed=ctx.server.accepts_unknown_rdb)
        compiled = [libraries.compile(code) for code in sources]
        if (
            policy == b"APPEND"
            and compiled
            and all(is_repeat(ctx, each.name, each.code) for each in compiled)
        ):
            return OK
        libraries.add(compiled, replaces=policy == b"REPLACE", flushes=policy == b"FLUSH")
    except BadFooter:
        raise CommandError("ERR DUMP payload version or checksum are wrong") from None
    except CorruptPayload as error:
        raise CommandError(f"ERR {error}") from None
    except LibraryError as error:
        raise CommandError(str(error).encode("latin-1")) from error
    if is_newer_payload(payload):
        ctx.propagate_instead([[b"FUNCTION", b"RESTORE", dump_functions(sources), *args]])
    return libraries_changed(ctx, before, OK)


@command("FUNCTION DUMP", group="scripting", since="7.0.0", flags="NOSCRIPT",
         complexity="O(N) for N functions")  # fmt: skip
def function_dump(ctx: Context) -> Reply:
    """Serializes all libraries into one payload."""
    return dump_functions(ctx.server.scripting.libraries.codes(), compress=ctx.server.options.rdbcompression)


@command("FUNCTION STATS", group="scripting", since="7.0.0", flags="NOSCRIPT ALLOW_BUSY",
         tips=("nondeterministic_output", "request_policy:all_shards", "response_policy:special")
)  # fmt: skip
def function_stats(ctx: Context) -> Reply:
    """Reports the running function and the number of libraries and functions per engine."""
    scripting = ctx.server.scripting
    running = scripting.running
    if running is not None and not running.is_function:
        raise CommandError(busy_error(running))
    script: Reply = None
    if running is not None:
        elapsed_ms = (ctx.server.clock.stopwatch_ns() - running.began_ns) // 1_000_000
        script = MapReply([b"name", running.name, b"command", list(running.argv), b"duration_ms", elapsed_ms])
    engines: dict[bytes, list[Library]] = {b"LUA": []}
    for library in scripting.libraries.everything():
        engines.setdefault(library.engine, []).append(library)
    counts = [each for engine, libraries in engines.items() for each in (engine, _counts(libraries))]
    return MapReply([b"running_script", script, b"engines", MapReply(counts)])


def _counts(libraries: list[Library]) -> Reply:
    functions = sum(len(library.functions) for library in libraries)
    return MapReply([b"libraries_count", len(libraries), b"functions_count", functions])


@command("FUNCTION LIST", "[LIBRARYNAME library-name-pattern] [WITHCODE]", group="scripting", since="7.0.0",
         flags="NOSCRIPT", tips=("nondeterministic_output_order",),
         complexity="O(N) for N functions")  # fmt: skip
def function_list(ctx: Context, *args: bytes) -> Reply:
    """Lists the libraries and their functions."""
    pattern, with_code, rest = None, False, iter(args)
    for arg in rest:
        if arg.upper() == b"WITHCODE" and not with_code:
            with_code = True
        elif arg.upper() == b"LIBRARYNAME" and pattern is None:
            pattern = next(rest, None)
            if pattern is None:
                raise CommandError("ERR library name argument was not given")
        else:
            raise CommandError(b"ERR Unknown argument " + c_text(arg))
    matches = matcher(b"*" if pattern is None else pattern.lower())
    return [
        _library_reply(library, with_code=with_code)
        for library in sorted(ctx.server.scripting.libraries.everything(), key=lambda each: each.name)
        if matches(library.name.lower().encode("latin-1"))
    ]


def _library_reply(library: Library, *, with_code: bool) -> Reply:
    functions: list[Reply] = [
        MapReply(
            [
                b"name",
                function.name.encode("latin-1"),
                b"description",
                function.description,
                b"flags",
                SetReply([Status(flag.encode()) for flag in sorted(function.flags)]),
            ]
        )
        for function in library.functions.values()
    ]
    fields: list[Reply] = [
        b"library_name",
        library.name.encode("latin-1"),
        b"engine",
        library.engine,
        b"functions",
        functions,
    ]
    return MapReply([*fields, b"library_code", library.code] if with_code else fields)


@command("FUNCTION KILL", group="scripting", since="7.0.0", flags="NOSCRIPT ALLOW_BUSY", tips=ON_ANY_SHARD)
def function_kill(ctx: Context) -> Reply:
    """Stops the running function unless it has written."""
    return kill(ctx, is_function=True)


@command("FUNCTION HELP", group="scripting", since="7.0.0", flags="LOADING STALE")
def function_help(_ctx: Context) -> Reply:
    """Lists the FUNCTION subcommands."""
    return help_of("FUNCTION")

"""EVAL and its kin, and SCRIPT, which looks after what they have brought.

Source: https://redis.io/docs/latest/develop/programmability/eval-intro/
"""

from __future__ import annotations

from starling.cluster.commands.arguments import check_flush_mode, integer
from starling.cluster.commands.helptext import help_of
from starling.cluster.scripting.scripts import CachedScript, ScriptError
from starling.cluster.server.context import Context
from starling.cluster.server.scripting import busy_error
from starling.cluster.spec.command import command, container
from starling.cluster.spec.errors import NOT_AN_INTEGER, CommandError
from starling.protocol.resp.types import OK, ErrorReply, Reply

SHA1_DIGITS = 40
KILLED = b"ERR Script killed by user with SCRIPT KILL..."
RUNS = "NOSCRIPT STALE SKIP_MONITOR NO_MANDATORY_KEYS MOVABLEKEYS RUNS_SCRIPTS"
WRITING_KEYS = "RW ACCESS UPDATE @ index:2 keynum:0,1,1"
READING_KEYS = "RO ACCESS @ index:2 keynum:0,1,1"
ON_ALL_SHARDS = ("request_policy:all_shards", "response_policy:all_succeeded")
ON_ALL_NODES = ("request_policy:all_nodes", "response_policy:all_succeeded")
ON_ANY_SHARD = ("request_policy:all_shards", "response_policy:one_succeeded")
_DEPENDS = "That of the script"
_GUESS = "# We cannot tell how the keys will be used so we assume the worst"
GUESSED_WRITING = f"{WRITING_KEYS} {_GUESS}, RW and UPDATE"
GUESSED_READING = f"{READING_KEYS} {_GUESS}, RO and ACCESS"


@command("EVAL", "script numkeys:integer [key+] [arg+]", group="scripting", since="2.6.0",
         flags=f"{RUNS} MAY_REPLICATE", keys=GUESSED_WRITING,
         complexity=_DEPENDS)  # fmt: skip
def eval_(ctx: Context, text: bytes, count: bytes, *words: bytes) -> Reply:
    """Runs a Lua script."""
    return _run(ctx, _loaded(ctx, text, count, words), count, words)


@command("EVAL_RO", "script numkeys:integer [key+] [arg+]", group="scripting", since="7.0.0",
         flags=f"{RUNS} READONLY", keys=GUESSED_READING,
         complexity=_DEPENDS)  # fmt: skip
def eval_ro(ctx: Context, text: bytes, count: bytes, *words: bytes) -> Reply:
    """Runs a Lua script that may not write."""
    return _run(ctx, _loaded(ctx, text, count, words), count, words, reads_only=True)


@command("EVALSHA", "sha1 numkeys:integer [key+] [arg+]", group="scripting", since="2.6.0",
         flags=f"{RUNS} MAY_REPLICATE", keys=WRITING_KEYS, complexity=_DEPENDS)  # fmt: skip
def evalsha(ctx: Context, name: bytes, count: bytes, *words: bytes) -> Reply:
    """Runs a Lua script that is here, by its SHA1."""
    return _run(ctx, _found(ctx, name, count, words), count, words)


@command("EVALSHA_RO", "sha1 numkeys:integer [key+] [arg+]", group="scripting", since="7.0.0",
         flags=f"{RUNS} READONLY", keys=READING_KEYS, complexity=_DEPENDS)  # fmt: skip
def evalsha_ro(ctx: Context, name: bytes, count: bytes, *words: bytes) -> Reply:
    """Runs a Lua script that is here, by its SHA1, and may not write."""
    return _run(ctx, _found(ctx, name, count, words), count, words, reads_only=True)


def key_count(count: bytes, words: tuple[bytes, ...], wrong: str) -> int:
    """How many of the words are keys; `wrong` is the error where it is no number. Raises CommandError."""
    keys = integer(count, wrong)
    if keys > len(words):
        raise CommandError("ERR Number of keys can't be greater than number of args")
    if keys < 0:
        raise CommandError("ERR Number of keys can't be negative")
    return keys


def counted(ctx: Context, reply: Reply) -> Reply:
    """Lua's reply: an error that a command in it had was counted there, and is not once more."""
    if type(reply) is ErrorReply and ctx.server.scripting.runtime().last_was_counted:
        ctx.server.statistics.counted_error = reply
    return reply


def _loaded(ctx: Context, text: bytes, count: bytes, words: tuple[bytes, ...]) -> CachedScript:
    key_count(count, words, NOT_AN_INTEGER)
    try:
        return ctx.server.scripting.scripts.load(text)
    except ScriptError as error:
        raise CommandError(str(error).encode("latin-1")) from error


def _found(ctx: Context, name: bytes, count: bytes, words: tuple[bytes, ...]) -> CachedScript:
    script = ctx.server.scripting.scripts.find(name)
    if script is None:
        if len(name) == SHA1_DIGITS:  # a wrong count of keys is told first, but behind what can't be a name
            key_count(count, words, NOT_AN_INTEGER)
        raise CommandError("NOSCRIPT No matching script. Please use EVAL.")
    return script


def _run(
    ctx: Context, script: CachedScript, count: bytes, words: tuple[bytes, ...], *, reads_only: bool = False
) -> Reply:
    keys = key_count(count, words, NOT_AN_INTEGER)
    runtime = ctx.server.scripting.runtime()
    return ctx.server.runner.run_script(
        ctx,
        script.name,
        script.flags,
        lambda: counted(ctx, runtime.run(script.script, script.name, words[:keys], words[keys:])),
        is_function=False,
        reads_only=reads_only,
    )


# SCRIPT

container("SCRIPT", "A container for commands about Lua scripts", group="scripting", since="2.6.0")


@command("SCRIPT DEBUG", "mode={YES | SYNC | NO}", group="scripting", since="3.2.0", flags="NOSCRIPT")
def script_debug(_ctx: Context, mode: bytes) -> Reply:
    """Switches the debugger of Lua scripts, which is not here."""
    if mode.upper() not in (b"YES", b"SYNC", b"NO"):
        raise CommandError("ERR Use SCRIPT DEBUG YES/SYNC/NO")
    if mode.upper() != b"NO":
        raise CommandError("ERR The Lua debugger is not supported")
    return OK


@command("SCRIPT HELP", group="scripting", since="5.0.0", flags="LOADING STALE")
def script_help(_ctx: Context) -> Reply:
    """Lists the subcommands."""
    return help_of("SCRIPT")


@command("SCRIPT EXISTS", "sha1+", group="scripting", since="2.6.0", flags="NOSCRIPT",
         tips=("request_policy:all_shards", "response_policy:agg_logical_and"),
         complexity="O(N) for N scripts")  # fmt: skip
def script_exists(ctx: Context, *names: bytes) -> Reply:
    """Tells which scripts are here."""
    return [int(ctx.server.scripting.scripts.find(name) is not None) for name in names]


@command("SCRIPT FLUSH", "[ASYNC | SYNC]", group="scripting", since="2.6.0", flags="NOSCRIPT",
         tips=ON_ALL_NODES, history=(("6.2.0", "The options ASYNC and SYNC."),),
         complexity="O(N) for N scripts")  # fmt: skip
def script_flush(ctx: Context, *words: bytes) -> Reply:
    """Forgets all Lua scripts."""
    check_flush_mode(words, "ERR SCRIPT FLUSH only support SYNC|ASYNC option")
    ctx.server.scripting.scripts.flush()
    ctx.server.scripting.schedule_gc()
    return OK


@command("SCRIPT KILL", group="scripting", since="2.6.0", flags="NOSCRIPT ALLOW_BUSY", tips=ON_ANY_SHARD)
def script_kill(ctx: Context) -> Reply:
    """Ends the Lua script that runs."""
    return kill(ctx, is_function=False)


def kill(ctx: Context, *, is_function: bool) -> Reply:
    """Has the script that runs end, unless it has written. Raises CommandError."""
    running = ctx.server.scripting.running
    if running is None or running.killed is not None:
        raise CommandError("NOTBUSY No scripts in execution right now.")
    if running.has_written:
        raise CommandError(
            "UNKILLABLE Sorry the script already executed write commands against the dataset. You can either "
            "wait the script termination or kill the server in a hard way using the SHUTDOWN NOSAVE command."
        )
    if running.is_function != is_function:
        raise CommandError(busy_error(running))
    running.killed = KILLED
    ctx.server.host.log("warning", "Lua script killed by user with SCRIPT KILL.")
    return OK


@command("SCRIPT LOAD", "script", group="scripting", since="2.6.0", flags="NOSCRIPT STALE", tips=ON_ALL_NODES,
         complexity="O(N) for N bytes")  # fmt: skip
def script_load(ctx: Context, text: bytes) -> Reply:
    """Keeps a Lua script for EVALSHA."""
    return _loaded(ctx, text, b"0", ()).name

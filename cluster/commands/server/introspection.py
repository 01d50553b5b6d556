"""COMMAND and its subcommands, which describe the commands from their declarations."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence

from starling.cluster.commands.helptext import help_of
from starling.cluster.server.context import Context
from starling.cluster.session.acl.rules import every_category
from starling.cluster.spec.command import SENTINEL_COMMANDS, CommandSpec, KeySpec, command
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.spec.modules import MODULE_OF_GROUP
from starling.cluster.spec.syntax import Argument
from starling.protocol.glob import matcher
from starling.protocol.resp.types import Reply, SetReply, Status
from starling.protocol.resp.writer import encoded

FLAGS = "LOADING STALE"
ANY_ORDER = ("nondeterministic_output_order",)
LOOKED_UP = "O(N) where N is the number of commands to look up."
ALL_COMMANDS = "O(N) where N is the number of commands."

FLAG_ORDER = (
    *("write", "readonly", "denyoom", "module", "admin", "pubsub", "noscript", "blocking", "loading"),
    *("stale", "skip_monitor", "skip_slowlog", "asking", "fast", "no_auth", "no_mandatory_keys"),
    *("no_async_loading", "no_multi", "movablekeys", "allow_busy"),
)
KEY_NUMBER_FIELDS = {"range": ("lastkey", "keystep", "limit"), "keynum": ("keynumidx", "firstkey", "keystep")}


@command("COMMAND", group="server", since="2.8.13", arity=-1, flags=FLAGS, acl="CONNECTION", tips=ANY_ORDER,
         complexity=ALL_COMMANDS)  # fmt: skip
def command_(ctx: Context) -> Reply:
    """Returns the arity, flags and key positions of all commands."""
    build = _describer(ctx)
    return [_entry(ctx, build, spec) for spec in _specs(ctx).values()]


@command("COMMAND HELP", group="server", since="5.0.0", flags=FLAGS, acl="CONNECTION")
def command_help(_ctx: Context) -> Reply:
    """Lists the COMMAND subcommands."""
    return help_of("COMMAND")


@command("COMMAND COUNT", group="server", since="2.8.13", flags=FLAGS, acl="CONNECTION")
def command_count(ctx: Context) -> Reply:
    """Returns the number of commands that the server supports."""
    return len(_specs(ctx))


@command("COMMAND INFO", "[command-name+]", group="server", since="2.8.13", flags=FLAGS, acl="CONNECTION",
         tips=ANY_ORDER, complexity=LOOKED_UP,
         history=(("7.0.0", "Describes all commands if no name is given."),))  # fmt: skip
def command_info(ctx: Context, *names: bytes) -> Reply:
    """Returns the arity, flags and key positions of the given commands, or of all commands."""
    if not names:
        return command_(ctx)
    found, build = (_find(ctx, name) for name in names), _describer(ctx)
    return [None if spec is None else _entry(ctx, build, spec) for spec in found]


@command("COMMAND DOCS", "[command-name+]", group="server", since="7.0.0", flags=FLAGS, acl="CONNECTION",
         tips=ANY_ORDER, complexity=LOOKED_UP)  # fmt: skip
def command_docs(ctx: Context, *names: bytes) -> Reply:
    """Returns the documentation of the given commands, or of all commands."""
    found = (_find(ctx, name) for name in names) if names else _specs(ctx).values()
    return {spec.name.encode(): _entry(ctx, document, spec) for spec in found if spec is not None}


@command("COMMAND LIST",
         "[filterby=FILTERBY {MODULE module-name | ACLCAT category | PATTERN pattern:pattern}]",
         group="server", since="7.0.0", flags=FLAGS, acl="CONNECTION", tips=ANY_ORDER,
         complexity=ALL_COMMANDS)  # fmt: skip
def command_list(ctx: Context, *args: bytes) -> Reply:
    """Lists the names of the commands and their subcommands."""
    test = _filter(args)
    every = (each for spec in _specs(ctx).values() for each in (spec, *spec.subcommands.values()))
    return [spec.name.encode() for spec in every if test(spec)]


def _filter(args: tuple[bytes, ...]) -> Callable[[CommandSpec], bool]:
    if not args:
        return lambda _: True
    if len(args) != 3 or args[0].upper() != b"FILTERBY":
        raise CommandError(SYNTAX)
    kind, value = args[1].upper(), args[2].lower()
    if kind == b"MODULE":
        return lambda spec: bool(value) and _module(spec).lower() == value
    if kind == b"ACLCAT":
        return lambda spec: value.decode(errors="replace") in spec.categories
    if kind == b"PATTERN":
        matches = matcher(value)
        return lambda spec: matches(spec.name.encode())
    raise CommandError(SYNTAX)


@command("COMMAND GETKEYS", "command [arg+]", group="server", since="2.8.13", flags=FLAGS, acl="CONNECTION",
         complexity="O(N) where N is the number of arguments.")  # fmt: skip
def command_getkeys(ctx: Context, *argv: bytes) -> Reply:
    """Extracts the keys from a full command."""
    request = list(argv)
    spec = _spec_with_keys(ctx, request)
    keys = spec.keys(request)
    _check_found(spec, keys)
    return list(keys)


@command("COMMAND GETKEYSANDFLAGS", "command [arg+]", group="server", since="7.0.0", flags=FLAGS,
         acl="CONNECTION", complexity="O(N) where N is the number of arguments.")  # fmt: skip
def command_getkeysandflags(ctx: Context, *argv: bytes) -> Reply:
    """Extracts the keys from a full command, with the access flags of each."""
    request = list(argv)
    spec = _spec_with_keys(ctx, request)
    found = spec.flagged_keys(request)
    _check_found(spec, found)
    return [[request[index], _statuses(flags)] for index, flags in found]


def _spec_with_keys(ctx: Context, argv: list[bytes]) -> CommandSpec:
    spec = ctx.server.runner.lookup(argv) if argv[0].lower() in _specs(ctx) else None
    if spec is None:
        raise CommandError("ERR Invalid command specified")
    names_keys = any("not_key" not in each.flags for each in spec.key_specs)
    if not names_keys and spec.key_finder is None:
        raise CommandError("ERR The command has no key arguments")
    if not spec.accepts_argc(len(argv)):
        raise CommandError("ERR Invalid number of arguments specified for command")
    return spec


def _check_found(spec: CommandSpec, keys: Sequence[object]) -> None:
    if not keys and "no_mandatory_keys" not in spec.flags:
        raise CommandError("ERR Invalid arguments specified for command")


def _specs(ctx: Context) -> dict[bytes, CommandSpec]:
    """Returns the commands of the client's port."""
    return SENTINEL_COMMANDS if ctx.session.origin.is_sentinel else ctx.server.runner.specs()


def _module(spec: CommandSpec) -> bytes:
    """Returns the name of the module that has this command in Redis, or b""."""
    return MODULE_OF_GROUP[spec.group].name.encode() if spec.group in MODULE_OF_GROUP else b""


def _find(ctx: Context, name: bytes) -> CommandSpec | None:
    """Finds a command or subcommand by a name such as "get" or "config|get"."""
    parts = name.lower().split(b"|")
    spec = _specs(ctx).get(parts[0])
    if spec is None or len(parts) == 1:
        return spec
    return spec.subcommands.get(parts[1]) if len(parts) == 2 else None


def _entry(ctx: Context, build: Callable[[CommandSpec], Reply], spec: CommandSpec) -> Reply:
    """Returns build(spec), cached because many clients ask for all commands whenever they connect."""
    if not ctx.encodes_replies:
        return build(spec)
    entries = ctx.server.command_entries.setdefault((build, ctx.session.protocol), {})
    if spec not in entries:
        entries[spec] = encoded(build(spec), ctx.session.protocol)
    return entries[spec]


# COMMAND INFO


def _describer(ctx: Context) -> Callable[[CommandSpec], Reply]:
    if ctx.server.core is None:
        return describe
    return _describe_sharded if ctx.server.is_spread(0) else _describe_unsharded


def _describe_sharded(spec: CommandSpec) -> Reply:
    """redis-py has no rule for FT.HYBRID and label queries, and sends them only if they have a key."""
    needs_key = spec.name == "ft.hybrid" or "selects_keys" in spec.hidden_flags
    return describe(spec, (1, 1, 1) if needs_key else None)


def _describe_unsharded(spec: CommandSpec) -> Reply:
    """Shows the first argument as a key, since redis-py follows redirects only for commands with one."""
    return describe(spec, (1, 1, 1) if spec.spans_slots else None)


def describe(spec: CommandSpec, key_range: tuple[int, int, int] | None = None) -> Reply:
    """Builds one command's entry for COMMAND and COMMAND INFO."""
    first, last, step = key_range or spec.key_range
    flags = set(spec.flags)
    if spec.is_movable:
        flags.add("movablekeys")
    if _module(spec):
        flags.add("module")
    return [
        spec.name.encode(),
        spec.arity,
        _statuses(_ordered(flags, FLAG_ORDER)),
        first,
        last,
        step,
        _statuses("@" + category for category in _ordered(spec.categories, every_category())),
        SetReply(tip.encode() for tip in spec.tips),
        SetReply(_key_spec(each) for each in spec.key_specs),
        _subcommands(spec),
    ]


def _ordered(names: Iterable[str], order: Sequence[str]) -> list[str]:
    """Sorts flags or categories as Redis lists them. Those that a custom command has made up come last."""
    return sorted(names, key=lambda name: (order.index(name) if name in order else len(order), name))


def _subcommands(spec: CommandSpec) -> Reply:
    if not spec.subcommands:
        return SetReply()
    return [describe(each) for each in spec.subcommands.values()]


def _statuses(names: Iterable[str]) -> SetReply:
    return SetReply(Status(name.encode()) for name in names)


def _key_spec(spec: KeySpec) -> Reply:
    notes: dict[bytes, Reply] = {b"notes": spec.notes.encode()} if spec.notes else {}
    return {
        **notes,
        b"flags": _statuses(spec.flags),
        b"begin_search": _begin(spec),
        b"find_keys": _finder(spec),
    }


def _begin(spec: KeySpec) -> Reply:
    if spec.begin is None:
        return {b"type": b"unknown", b"spec": {}}
    if spec.begin[0] == "index":
        return {b"type": b"index", b"spec": {b"index": int(spec.begin[1])}}
    details: Reply = {b"keyword": str(spec.begin[1]).encode(), b"startfrom": int(spec.begin[2])}
    return {b"type": b"keyword", b"spec": details}


def _finder(spec: KeySpec) -> Reply:
    if spec.find is None:
        return {b"type": b"unknown", b"spec": {}}
    kind, *numbers = spec.find
    fields = KEY_NUMBER_FIELDS[str(kind)]
    details: Reply = {name.encode(): int(number) for name, number in zip(fields, numbers, strict=True)}
    return {b"type": str(kind).encode(), b"spec": details}


# COMMAND DOCS


def document(spec: CommandSpec) -> Reply:
    """Builds one command's entry for COMMAND DOCS."""
    fields: dict[bytes, Reply] = {
        b"summary": spec.summary.encode(),
        b"since": spec.since.encode(),
        b"group": spec.group.encode(),
        b"complexity": spec.complexity.encode(),
    }
    if module := _module(spec):
        fields |= {b"group": b"module", b"module": module}
    if spec.doc_flags:
        fields[b"doc_flags"] = _statuses(spec.doc_flags)
    if spec.deprecated_since:
        fields[b"deprecated_since"] = spec.deprecated_since.encode()
    if spec.replaced_by:
        fields[b"replaced_by"] = spec.replaced_by.encode()
    if spec.history:
        fields[b"history"] = SetReply([since.encode(), text.encode()] for since, text in spec.history)
    if spec.arguments:
        fields[b"arguments"] = _Arguments().list(spec.arguments)
    if spec.subcommands:
        fields[b"subcommands"] = {each.name.encode(): document(each) for each in spec.subcommands.values()}
    return fields


class _Arguments:
    """Builds the "arguments" list of one command's COMMAND DOCS entry.

    Key arguments get the key_spec_index values 0, 1, 2, ... in order, unless an argument declares its index
    explicitly.
    """

    def __init__(self) -> None:
        self._keys = 0

    def list(self, arguments: tuple[Argument, ...]) -> Reply:
        return [self._one(argument) for argument in arguments]

    def _one(self, argument: Argument) -> Reply:
        fields: dict[bytes, Reply] = {b"name": argument.name.encode(), b"type": argument.kind.encode()}
        if not argument.children:
            fields[b"display_text"] = argument.name.encode()
        if argument.key_spec is not None:
            fields[b"key_spec_index"] = argument.key_spec
        elif argument.kind == "key":
            fields[b"key_spec_index"] = self._keys
            self._keys += 1
        if argument.token is not None:
            fields[b"token"] = argument.token.encode()
        flags = [
            name
            for name, is_set in (
                ("optional", argument.optional),
                ("multiple", argument.multiple),
                ("multiple_token", argument.multiple_token),
            )
            if is_set
        ]
        if flags:
            fields[b"flags"] = _statuses(flags)
        if argument.children:
            fields[b"arguments"] = self.list(argument.children)
        return fields

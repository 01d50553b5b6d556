"""The `@command` decorator and the command table.

Arity, key positions, ACL categories and the output of COMMAND are all derived from one declaration:

    @command("HSET", "key {field value}+", group="hash", since="2.0.0",
             flags="WRITE DENYOOM FAST", keys="RW UPDATE", complexity="O(1) per field")
    def hset(ctx: Context, key: bytes, *pairs: bytes) -> Reply:
        '''Sets fields of a hash.'''

A handler receives the context and the arguments that follow the command name. A name with a space, such as
`CLUSTER MEET`, declares a subcommand.

Source: https://redis.io/docs/latest/commands/command/ and the key specifications page beside it.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, TypeVar

from starling.cluster.spec import syntax
from starling.cluster.spec.syntax import Argument
from starling.protocol.value_types import declared_categories
from starling.protocol.values import value

Handler = Callable[..., Any]
_H = TypeVar("_H", bound=Handler)

ON_ALL_NODES = ("request_policy:all_nodes", "response_policy:all_succeeded")
"""The tips of a command that a cluster client should send to every node."""

_CATEGORY_OF_GROUP = {
    "generic": "keyspace",
    "string": "string",
    "hash": "hash",
    "list": "list",
    "set": "set",
    "sorted-set": "sortedset",
    "stream": "stream",
    "bitmap": "bitmap",
    "hyperloglog": "hyperloglog",
    "geo": "geo",
    "connection": "connection",
    "transactions": "transaction",
    "scripting": "scripting",
    "pubsub": "pubsub",
    "search": "search",
}


@value
class KeySpec:
    """A Redis key specification: where some of a command's keys are, and how the command uses them.

    `begin` is ("index", position) or ("keyword", keyword, start from). `find` is ("range", last key, step,
    limit) or ("keynum", keynum index, first key, step). None means "unknown".
    """

    flags: tuple[str, ...]
    begin: tuple[Any, ...] | None
    find: tuple[int | str, ...] | None
    notes: str = ""

    @property
    def is_range(self) -> bool:
        """Whether the keys form a range that starts at a fixed index."""
        return bool(self.begin and self.begin[0] == "index" and self.find and self.find[0] == "range")

    def positions(self, argv: list[bytes]) -> list[int]:
        """Returns the indexes of this specification's keys in a request, or an empty list if it has none."""
        start = self._start(argv)
        if start is None or start >= len(argv) or self.find is None:
            return []
        kind, first, second, third = self.find
        if kind == "keynum":
            return self._counted(argv, start, int(first), int(second), int(third))
        last, step, limit = int(first), int(second), int(third)
        if last >= 0:
            end = start + last
        elif limit in (0, 1):
            end = len(argv) + last
        else:
            end = start + (len(argv) - start) // limit + last
        return [index for index in range(start, end + 1, step) if index < len(argv)]

    def _start(self, argv: list[bytes]) -> int | None:
        if self.begin is None:
            return None
        if self.begin[0] == "index":
            return int(self.begin[1])
        token, start_from = str(self.begin[1]).encode().lower(), int(self.begin[2])
        indexes = range(start_from, len(argv)) if start_from > 0 else range(len(argv) + start_from, 0, -1)
        for index in indexes:
            if argv[index].lower() == token:
                return index + 1
        return None

    @staticmethod
    def _counted(argv: list[bytes], start: int, count_at: int, first: int, step: int) -> list[int]:
        try:
            count = int(argv[start + count_at])
        except (ValueError, IndexError):
            return []
        begin = start + first
        if count <= 0 or begin + (count - 1) * step >= len(argv):
            return []
        return list(range(begin, begin + count * step, step))


SHORT_USEC = 32
"""Command durations below this many microseconds are counted in an array instead of a dict, because most
calls are short and a dict lookup is slower.
"""


class CommandStats:
    """One command's counters for INFO commandstats and latencystats."""

    __slots__ = ("_durations", "_latest", "calls", "failed_calls", "rejected_calls", "spent_ns")

    def __init__(self) -> None:
        self.calls = 0
        self.spent_ns = 0
        self.rejected_calls = 0
        self.failed_calls = 0
        self._durations: dict[int, int] = {}
        self._latest = list(bytes(SHORT_USEC))

    def count(self, usec: int) -> None:
        """Records the duration of one call, in whole microseconds."""
        if usec < SHORT_USEC:
            self._latest[usec] += 1
        else:
            self._count_long(usec)

    def _count_long(self, usec: int) -> None:
        self._durations[usec] = self._durations.get(usec, 0) + 1

    @property
    def usec(self) -> float:
        """The total duration of all calls, in microseconds."""
        return self.spent_ns / 1000

    @property
    def durations(self) -> dict[int, int]:
        """The latency histogram: the number of calls for each duration in whole microseconds."""
        for usec in range(SHORT_USEC):
            if self._latest[usec]:
                self._durations[usec] = self._durations.get(usec, 0) + self._latest[usec]
                self._latest[usec] = 0
        return self._durations


@dataclass(eq=False)
class CommandSpec:
    """A declared command or subcommand. `name` is lowercase, "cluster|meet" for a subcommand."""

    name: str
    handler: Handler | None
    syntax_text: str
    group: str
    since: str
    flags: frozenset[str]
    complexity: str
    summary: str
    key_text: str = ""
    acl_text: str = ""
    tips: tuple[str, ...] = ()
    history: tuple[tuple[str, str], ...] = ()
    declared_arity: int | None = None
    doc_flags: tuple[str, ...] = ()
    replaced_by: str = ""
    deprecated_since: str = ""
    key_finder: Callable[[list[bytes]], list[int]] | None = None
    hidden_flags: frozenset[str] = frozenset()
    subcommands: dict[bytes, CommandSpec] = field(default_factory=dict)
    key_flags: Callable[[list[bytes]], str] | None = None

    @cached_property
    def arguments(self) -> tuple[Argument, ...]:
        """The command's arguments, parsed from the syntax string in its `@command` declaration."""
        return syntax.parse(self.syntax_text)

    @cached_property
    def arity(self) -> int:
        """The arity that COMMAND INFO reports. A negative value is a minimum."""
        if self.declared_arity is not None:
            return self.declared_arity
        if self.subcommands:
            return -2
        return syntax.arity(self.arguments, self.name.count("|") + 1)

    @cached_property
    def key_specs(self) -> tuple[KeySpec, ...]:
        """The command's Redis key specifications. Key positions are derived from the syntax string in its
        `@command` declaration, unless the `keys` parameter gives them.
        """
        parts = [part.strip() for part in self.key_text.split(";") if part.strip()]
        return tuple(self._key_spec(index, part) for index, part in enumerate(parts))

    @cached_property
    def writes(self) -> bool:
        """Whether the command has the WRITE flag."""
        return "write" in self.flags

    @cached_property
    def categories(self) -> tuple[str, ...]:
        """The command's sorted ACL categories, without the @.

        They are those implied by its group and flags, plus those in the `acl` parameter of `@command`. An
        entry such as `-KEYSPACE` there removes a category.
        """
        declared = {token.lower() for token in self.acl_text.split()}
        found = {token for token in declared if not token.startswith("-")}
        own = self.group if self.group in declared_categories() else _CATEGORY_OF_GROUP.get(self.group)
        names_its_own = found.intersection(_CATEGORY_OF_GROUP.values())
        if own and self.handler is not None and not names_its_own:
            found.add(own)
        found.update(
            category
            for flag, category in (("write", "write"), ("admin", "admin"), ("admin", "dangerous"),
                                   ("pubsub", "pubsub"), ("blocking", "blocking"))
            if flag in self.flags
        )  # fmt: skip
        if "readonly" in self.flags and "scripting" not in found:
            found.add("read")
        found.add("fast" if "fast" in self.flags else "slow")
        return tuple(sorted(token for token in found if f"-{token}" not in declared))

    @property
    def spans_slots(self) -> bool:
        """Whether an unsharded cluster redirects this command without keys as if it had some.

        Clients send FT.INFO and FT._LIST to a random node, and a cursor exists only where it was opened.
        """
        if self.group == "search":
            return not self.name.startswith(("ft.info", "ft._list", "ft.cursor"))
        return "selects_keys" in self.hidden_flags

    @property
    def argc_min(self) -> int:
        """The minimum length of a request, including the command name."""
        return abs(self.arity)

    @property
    def has_fixed_arity(self) -> bool:
        """Whether a request must have exactly `argc_min` arguments."""
        return self.arity > 0

    def accepts_argc(self, argc: int) -> bool:
        """Returns whether a request of this length satisfies the arity."""
        return argc == self.argc_min or (argc > self.argc_min and not self.has_fixed_arity)

    @property
    def is_movable(self) -> bool:
        """Whether the command has Redis's `movablekeys` flag: `key_range` does not cover all its keys."""
        return self.key_finder is not None or not all(spec.is_range for spec in self.key_specs)

    @cached_property
    def key_range(self) -> tuple[int, int, int]:
        """The legacy key range of COMMAND INFO: first key, last key (negative counts from the end) and step.

        Adjacent key specifications are merged into one range.
        """
        first = last = 0
        step = 1
        for spec in self.key_specs:
            if not spec.is_range or spec.begin is None or spec.find is None:
                continue
            begin, end, every = int(spec.begin[1]), int(spec.find[1]), int(spec.find[2])
            if first and (begin != last + 1 or every != 1):
                break
            first = first or begin
            last = end + begin if end >= 0 else end
            step = every
        return (first, last, step) if first else (0, 0, 0)

    @cached_property
    def single_key(self) -> int:
        """The index of the key if the command always has exactly one at a fixed position, otherwise 0."""
        if self.key_finder is None and len(self.key_specs) == 1:
            spec = self.key_specs[0]
            if spec.begin is not None and spec.begin[0] == "index" and spec.find == ("range", 0, 1, 0):
                return int(spec.begin[1])
        return 0

    def keys(self, argv: list[bytes]) -> list[bytes]:
        """Returns the keys of a request, in order."""
        return [argv[index] for index in self.key_positions(argv)]

    def key_positions(self, argv: list[bytes]) -> list[int]:
        """Returns the indexes of a request's keys, in order."""
        if self.key_finder is not None:
            return self.key_finder(argv)
        found: list[int] = []
        for spec in self.key_specs:
            positions = spec.positions(argv)
            if not positions and spec.find is not None and spec.find[0] == "keynum":
                return []  # Invalid numkeys: any node can run the command and reply with the error.
            found += positions
        return found

    def flagged_keys(self, argv: list[bytes]) -> list[tuple[int, tuple[str, ...]]]:
        """Returns the index of each key in a request, with its access flags (such as RW or access).

        Some keys, such as the one after a STORE option, are found only by the command's `key_finder` callback
        and match no key specification. They get the flags of the last key specification.
        """
        flags = {index: each.flags for each in self.key_specs for index in each.positions(argv)}
        indexes = self.key_positions(argv)
        if self.key_flags is not None:
            flags = dict.fromkeys(indexes, _key_flags(self.key_flags(argv)))
        return [(index, flags.get(index) or self.key_specs[-1].flags) for index in indexes]

    def _key_spec(self, index: int, text: str) -> KeySpec:
        """Parses one key specification from the `keys` parameter of `@command`: flags, then optional
        positions.

        Examples: "RW ACCESS", "RO ACCESS @ index:2 keynum:0,1,1", "OW @ keyword:STORE,6 range:0,1,0".
        """
        head, _, notes = text.partition("#")
        flag_text, _, where = head.partition("@")
        flags = _key_flags(flag_text)
        if not where.strip():
            begin, find = self._from_syntax(index)
            return KeySpec(flags, begin, find, notes.strip())
        begin_text, _, find_text = where.strip().partition(" ")
        return KeySpec(flags, _begin(begin_text), _find(find_text.strip()), notes.strip())

    def _from_syntax(self, nth: int) -> tuple[tuple[Any, ...], tuple[int | str, ...]]:
        position = self.name.count("|") + 1
        seen = 0
        for at, argument in enumerate(self.arguments):
            after = sum(later.argc_min() for later in self.arguments[at + 1 :])
            for offset, leaf in enumerate(argument.children or (argument,)):
                if leaf.kind != "key":
                    continue
                if seen == nth:
                    step = max(1, len(argument.children))
                    last = -1 - after if argument.multiple else 0
                    return ("index", position + offset), ("range", last, step, 0)
                seen += 1
            position += argument.argc_min()
        raise syntax.InvalidSyntax(f"{self.name}: the syntax has no key number {nth}")


def _key_flags(text: str) -> tuple[str, ...]:
    return tuple(token if token in ("RO", "RW", "OW", "RM") else token.lower() for token in text.split())


def _begin(text: str) -> tuple[Any, ...] | None:
    kind, _, rest = text.partition(":")
    if kind == "unknown":
        return None
    if kind == "index":
        return ("index", int(rest))
    token, _, start = rest.partition(",")
    return ("keyword", token, int(start))


def _find(text: str) -> tuple[int | str, ...] | None:
    kind, _, rest = text.partition(":")
    if kind == "unknown":
        return None
    return (kind, *(int(number) for number in rest.split(",")))


HIDDEN_FLAGS = frozenset(("may_replicate", "protected", "runs_scripts", "selects_keys"))
"""Command flags that only Starling's command dispatch uses. COMMAND INFO does not show them.

A command that `selects_keys` finds them itself in the selected database, on all shards if that is spread.
"""


def _flags(text: str) -> tuple[frozenset[str], frozenset[str]]:
    """Splits declared flags into those that COMMAND shows and the hidden ones."""
    flags = frozenset(text.lower().split())
    return flags - HIDDEN_FLAGS, flags & HIDDEN_FLAGS


COMMANDS: dict[bytes, CommandSpec] = {}
"""Every top-level command by its lowercase name."""
SENTINEL_COMMANDS: dict[bytes, CommandSpec] = {}
"""The same for sentinel-port."""


def command(
    name: str,
    syntax_text: str = "",
    *,
    group: str,
    since: str,
    flags: str = "",
    keys: str = "",
    complexity: str = "O(1)",
    acl: str = "",
    tips: tuple[str, ...] = (),
    history: tuple[tuple[str, str], ...] = (),
    arity: int | None = None,
    doc_flags: tuple[str, ...] = (),
    replaced_by: str = "",
    deprecated_since: str = "",
    key_finder: Callable[[list[bytes]], list[int]] | None = None,
    key_flags: Callable[[list[bytes]], str] | None = None,
    table: dict[bytes, CommandSpec] = COMMANDS,
) -> Callable[[_H], _H]:
    """Declares the decorated function as a command's handler. Its docstring's first line is the summary.

    `key_flags` computes the access flags of the keys from the request, for commands such as SET whose access
    depends on an option. `table` is for commands that exist only on sentinel-port.
    """

    def declare(handler: _H) -> _H:
        shown, hidden = _flags(flags)
        add(
            CommandSpec(
                name.lower().replace(" ", "|"),
                handler,
                syntax_text,
                group,
                since,
                shown,
                complexity,
                (handler.__doc__ or "").strip().split("\n")[0].rstrip("."),
                keys,
                acl,
                tips,
                history,
                arity,
                doc_flags,
                replaced_by,
                deprecated_since,
                key_finder,
                hidden,
                key_flags=key_flags,
            ),
            table,
        )
        return handler

    return declare


def container(
    name: str,
    summary: str,
    *,
    group: str,
    since: str,
    flags: str = "",
    doc_flags: tuple[str, ...] = (),
    table: dict[bytes, CommandSpec] = COMMANDS,
) -> None:
    """Declares a command that only has subcommands, such as CLUSTER. Call it before declaring them."""
    shown, hidden = _flags(flags)
    spec = CommandSpec(
        name.lower(),
        None,
        "",
        group,
        since,
        shown,
        "Depends on subcommand.",
        summary,
        declared_arity=-2,
        doc_flags=doc_flags,
        hidden_flags=hidden,
    )
    add(spec, table)


def add(spec: CommandSpec, table: dict[bytes, CommandSpec] = COMMANDS) -> None:
    """Adds a command to the command table. Raises ValueError if the name is already declared."""
    parent, _, child = spec.name.encode().partition(b"|")
    if child:
        table = table[parent].subcommands
    key = child or parent
    if key in table:
        raise ValueError(f"{spec.name} is declared twice. Give the new command another name")
    table[key] = spec

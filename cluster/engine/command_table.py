"""The node's command table, in which the engine looks up every request."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from sys import intern
from types import MethodType

from starling.cluster.commands import BUILT_IN
from starling.cluster.engine.propagate import ALL, REPLICAS
from starling.cluster.server.statistics import Statistics
from starling.cluster.session.session import NO_KEYS, SEVERAL_SLOTS, Session
from starling.cluster.spec.command import COMMANDS, CommandSpec, CommandStats, Handler
from starling.cluster.spec.deferred import DeferredHandler
from starling.cluster.spec.shard_limits import IN_TRANSACTIONS, LOGGED
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.fast_reader import intern_name

_NO_KEYS, _SEVERAL_SLOTS = NO_KEYS, SEVERAL_SLOTS
"""C constants in the compiled build."""

UNQUEUED = frozenset(("exec", "discard", "multi", "watch", "quit", "reset"))
"""The commands that run at once inside MULTI."""

_FIRST_ARGUMENT = (("index", 1), ("range", 0, 1, 0))


def common_slot(keys: list[bytes]) -> int:
    """Returns the hash slot shared by all keys, NO_KEYS if the list is empty, or SEVERAL_SLOTS if the slots
    differ.
    """
    common = _NO_KEYS
    for key in keys:
        common = merge_slots(common, key_slot(key))
    return common


def merge_slots(common: int, slot: int) -> int:
    """Returns the slot of two groups of keys together, given each group's result of common_slot()."""
    return slot if common in (_NO_KEYS, slot) else common if slot == _NO_KEYS else _SEVERAL_SLOTS


def _small_count(text: bytes) -> int:
    """Parses a `numkeys` argument of up to four digits. Returns 0 for any other text."""
    count = 0
    if len(text) <= 4:
        for digit in text:
            if not 48 <= digit <= 57:
                return 0
            count = 10 * count + digit - 48
    return count


def apply_renames(renamed: tuple[tuple[str, ...], ...]) -> dict[bytes, CommandSpec]:
    """Returns all commands by name after applying the (old, new) pairs of `rename-command`.

    An empty new name removes the command. Raises ValueError with Redis's error message.
    """
    specs = dict(COMMANDS)
    for pair in renamed:
        old, new = [name.lower().encode(errors="surrogateescape") for name in pair]
        spec = specs.pop(old, None)
        if spec is None:
            raise ValueError("No such command in rename-command")
        if new in specs:
            raise ValueError("Target command name already exists")
        if new:
            specs[new] = spec
    return specs


def _load_and_call(entry: CommandEntry, *args: object) -> object:
    """Handles the first call of a deferred command. Later calls go straight to its handler."""
    assert isinstance(entry.spec.handler, DeferredHandler)
    entry.handler = entry.spec.handler.load()
    return entry.handler(*args)


class CommandEntry:
    """A command or subcommand in the command table. Its handler, arity, key positions and flags are
    precomputed as attributes, because every request needs them.
    """

    __slots__ = (
        "allowed_in_scripts",
        "argc_min",
        "count_index",
        "counted_offset",
        "counted_step",
        "first_arg_index",
        "first_key",
        "flags",
        "handler",
        "has_fixed_arity",
        "hot_subcommands",
        "implies_asking",
        "is_atomic",
        "is_container",
        "is_denyoom",
        "is_keyed",
        "is_queued",
        "is_readonly",
        "is_search",
        "key_finder",
        "key_step",
        "last_key",
        "may_be_refused",
        "may_be_refused_in_multi",
        "may_cross_slots",
        "may_replicate",
        "name",
        "only_reads",
        "replaced",
        "runs_scripts",
        "shows",
        "spans_slots",
        "spec",
        "stats",
        "subcommands",
        "targets",
        "writes",
    )

    handler: Handler

    def __init__(self, spec: CommandSpec, stats: CommandStats) -> None:
        self.spec = spec
        self.stats = stats
        self.name = intern(spec.name)  # Comparisons with a constant are then usually by identity.
        self.flags = spec.flags | spec.hidden_flags
        self.argc_min = spec.argc_min
        self.has_fixed_arity = spec.has_fixed_arity
        self.first_key, self.last_key, self.key_step = (0, 0, 0) if spec.is_movable else spec.key_range
        self.key_finder = spec.key_finder
        self.count_index = self.counted_offset = self.counted_step = 0
        """The index of `numkeys`, if any, and the offset and step of the keys after it."""
        self._find_counted_keys()
        self.is_queued = spec.name not in UNQUEUED and "no_multi" not in self.flags
        self.is_keyed = bool(spec.key_specs) or spec.key_finder is not None
        self.may_cross_slots = self.is_keyed and not 0 < self.first_key == self.last_key
        self.is_search = spec.group == "search"
        self.may_be_refused = spec.name in LOGGED or (not self.is_keyed and is_custom(spec))
        """Whether SHARDLOG must examine the command even if it has no keys in several slots."""
        self.may_be_refused_in_multi = self.may_be_refused or not (
            (self.is_keyed and spec.name != "sunsubscribe") or spec.name in IN_TRANSACTIONS
        )
        self.spans_slots = spec.spans_slots
        self.writes = spec.writes
        self.is_readonly = "readonly" in self.flags
        self.shows = -1
        """Which data the command's reply can show. unsafe_writes.py sets this on first use."""
        self.may_replicate = spec.writes or "may_replicate" in self.flags
        # Pub/sub messages must reach subscribers on replicas, but must not be replayed from the AOF.
        self.targets = REPLICAS if "pubsub" in self.flags else ALL
        self.allowed_in_scripts = "noscript" not in self.flags
        self.runs_scripts = "runs_scripts" in self.flags
        if self.runs_scripts or not self.may_replicate:
            self.targets = 0  # The commands that a script or EXEC calls propagate themselves.
        self.is_atomic = spec.name not in ("scan", "randomkey", "clusterscan", "debug")
        """Whether the command's writes are propagated as one transaction. The expired keys that a scan or
        DEBUG RELOAD finds are unrelated and may be in different slots, which a transaction must not mix.
        """
        self.is_denyoom = "denyoom" in self.flags
        self.implies_asking = "asking" in self.flags
        self.only_reads = not (self.may_replicate or self.runs_scripts)
        self.first_arg_index = spec.name.count("|") + 1
        """The index in argv of the handler's first argument: 1 for a command, 2 for a subcommand."""
        self.is_container = spec.handler is None
        """True for a command such as CONFIG, which has subcommands but no handler of its own."""
        self.subcommands: dict[bytes, CommandEntry] = {}
        self.hot_subcommands: dict[bytes, CommandEntry] = {}
        """The subcommands that may take the fast path, by their uppercase and lowercase names."""
        if isinstance(spec.handler, DeferredHandler):
            self.handler = MethodType(_load_and_call, self)
        elif spec.handler is not None:
            self.handler = spec.handler

    def _find_counted_keys(self) -> None:
        """Recognizes the commands whose keys are `numkeys key...`, possibly after a destination key."""
        if self.key_finder is not None or not self.spec.key_specs:
            return
        *fixed, last = self.spec.key_specs
        if last.begin is None or last.begin[0] != "index" or last.find is None or last.find[0] != "keynum":
            return
        if last.find[1] == 0 and [(each.begin, each.find) for each in fixed] in ([], [_FIRST_ARGUMENT]):
            self.first_key = len(fixed)
            self.count_index, self.counted_offset, self.counted_step = map(
                int, (last.begin[1], *last.find[2:])
            )

    def can_run(self, argc: int) -> bool:
        """Returns whether the command has a handler and accepts `argc` arguments, counting its name."""
        fits = argc == self.argc_min or (argc > self.argc_min and not self.has_fixed_arity)
        return fits and not self.is_container

    def is_fanned_out(self, session: Session) -> bool:
        """Returns whether this node only passes the request on to the shards, which apply their own rules,
        provided that its queried_database() is spread.
        """
        return (self.is_search or self.spans_slots) and session.origin.stream is None

    def queried_database(self, session: Session) -> int:
        return 0 if self.is_search else session.database

    def keys(self, argv: list[bytes]) -> list[bytes]:
        if not self.key_step:
            return self.spec.keys(argv) if self.is_keyed else []
        last = self.last_key if self.last_key >= 0 else len(argv) + self.last_key
        return argv[self.first_key : last + 1 : self.key_step]

    def slot(self, argv: list[bytes]) -> int:
        """Returns the hash slot of the request's keys, NO_KEYS if it has none, or SEVERAL_SLOTS if they are
        in different slots.
        """
        index, step = self.first_key, self.key_step
        if not step or index >= len(argv):
            return self._movable_slot(argv)
        last = self.last_key if self.last_key >= 0 else len(argv) + self.last_key
        slot = key_slot(argv[index])
        while (index := index + step) <= last:
            if key_slot(argv[index]) != slot:
                return _SEVERAL_SLOTS
        return slot

    def _movable_slot(self, argv: list[bytes]) -> int:
        common = _NO_KEYS
        if self.key_finder is not None:
            for index in self.key_finder(argv):
                common = merge_slots(common, key_slot(argv[index]))
            return common
        count = _small_count(argv[self.count_index]) if 0 < self.count_index < len(argv) else 0
        index = self.count_index + self.counted_offset
        if not count or index + (count - 1) * self.counted_step >= len(argv):
            return _NO_KEYS if self._has_no_keys(argv) else common_slot(self.spec.keys(argv))
        if self.first_key:
            common = key_slot(argv[self.first_key])
        while count:
            common = merge_slots(common, key_slot(argv[index]))
            index += self.counted_step
            count -= 1
        return common

    def _has_no_keys(self, argv: list[bytes]) -> bool:
        """Recognizes a `numkeys` of 0, which is common for scripts."""
        return 0 < self.count_index < len(argv) and argv[self.count_index] == b"0"

    def find(self, argv: Sequence[bytes]) -> CommandEntry | None:
        """Returns the entry of the subcommand named by argv[1], or None if it is unknown. Returns `self` if
        this command has no subcommands or the request names none.
        """
        if not self.subcommands or len(argv) < 2:
            return self
        return self.subcommands.get(argv[1].lower())


class CommandTable:
    """All commands of a node, by name after `rename-command` has been applied.

    Entries are built on first use, to keep startup fast. The `adapt_library_command` callback receives each
    new entry of a custom command (one defined in a `load-library` Python file), so that it can wrap the
    handler.
    """

    def __init__(
        self,
        statistics: Statistics,
        renamed: tuple[tuple[str, ...], ...] = (),
        adapt_library_command: Callable[[CommandEntry], None] | None = None,
    ) -> None:
        self._statistics = statistics
        self._adapt_library_command = adapt_library_command
        self.specs = apply_renames(renamed)
        """Maps each command's name, after `rename-command`, to its CommandSpec (arity, flags and key
        positions).
        """
        self._unrenamed = CommandTable(statistics, (), adapt_library_command) if renamed else None
        self._entries: dict[bytes, CommandEntry] = {}
        self._hot: dict[bytes, CommandEntry] = {}
        """A lookup cache for the fast path, on which requests skip the pre-execution checks. A command is
        added on first use, under its uppercase and lowercase names. Protected commands (such as DEBUG) and
        commands with subcommands are never added. Neither is SELECT, whose refusal the slow path records.
        """
        self._containers: dict[bytes, CommandEntry] = {}
        """The same for the commands that have subcommands."""
        self._last_name = self._recent_name = self._recent_child = b""
        self._last: CommandEntry | None = None
        self._recent: CommandEntry | None = None

    def add_aliases(self, aliases: dict[bytes, bytes]) -> None:
        """Takes further names, each with a built-in name. Raises ValueError if that is unknown."""
        for alias, name in aliases.items():
            if name not in COMMANDS:
                raise ValueError("No such command in archive-replay-aliases")
            self.specs[alias] = COMMANDS[name]

    def get(self, name: bytes) -> CommandEntry | None:
        """Returns the entry of a top-level command, ignoring case, or None if the command is unknown."""
        name = name.lower()
        entry = self._entries.get(name)
        if entry is None and name in self.specs:
            entry = self._entries[name] = self._entry(self.specs[name])
            is_checked = "protected" in entry.flags or entry.name == "select"
            if not (entry.subcommands or entry.is_container or is_checked):
                self._hot[intern_name(name)] = self._hot[intern_name(name.upper())] = entry
            elif entry.subcommands:
                self._containers[intern_name(name)] = self._containers[intern_name(name.upper())] = entry
        return entry

    def hot(self, argv: list[bytes]) -> CommandEntry | None:
        """Returns the entry of a request that may take the fast path. find() is then quick for it too."""
        if argv[0] is self._last_name:  # The parser interns the names.
            return self._last
        entry = self._hot.get(argv[0])
        if entry is None:
            return self._hot_subcommand(argv)
        self._last_name, self._last = argv[0], entry
        return entry

    def _hot_subcommand(self, argv: list[bytes]) -> CommandEntry | None:
        """Returns the entry of the request's subcommand, for the fast path that skips the pre-execution
        checks. Returns None if the subcommand is unknown or protected (like DEBUG), or if its parent command
        has not been used yet.
        """
        if len(argv) < 2:
            return None
        name, child = argv[0], argv[1]
        if name is self._recent_name and child == self._recent_child:  # This saves hashing the subcommand.
            return self._recent
        container = self._containers.get(name)
        if container is None:
            container = self._entries.get(name.lower())
        if container is None:
            return None
        entry = container.hot_subcommands.get(child)
        if entry is None:
            entry = container.hot_subcommands.get(child.lower())
        if entry is not None:
            self._recent_name, self._recent_child, self._recent = name, child, entry
        return entry

    def _entry(self, spec: CommandSpec) -> CommandEntry:
        entry = CommandEntry(spec, self._statistics.of(spec.name))
        if is_custom(spec) and not entry.is_container and self._adapt_library_command is not None:
            self._adapt_library_command(entry)
        entry.subcommands = {child: self._entry(each) for child, each in spec.subcommands.items()}
        for child, each in entry.subcommands.items():
            if "protected" not in each.flags:
                entry.hot_subcommands[child] = entry.hot_subcommands[child.upper()] = each
        return entry

    def find(self, argv: Sequence[bytes]) -> CommandEntry | None:
        """Returns the command or subcommand that the request names, or None if it is unknown."""
        return self._last if argv[0] is self._last_name else self._find(argv)

    def _find(self, argv: Sequence[bytes]) -> CommandEntry | None:
        entry = self._hot.get(argv[0])
        if entry is not None:
            return entry
        entry = self.get(argv[0])
        return entry.find(argv) if entry is not None else None

    def find_propagated(self, argv: Sequence[bytes]) -> CommandEntry | None:
        """Like find(), for the replication stream and the AOF. The server writes commands such as DEL and
        SELECT there under their original names, whatever `rename-command` says, and never a custom command.
        """
        if argv[0] is self._last_name:
            return self._last
        entry = self._find(argv)
        if entry is None and self._unrenamed is not None:
            entry = self._unrenamed.find(argv)
        return entry


def is_custom(spec: CommandSpec) -> bool:
    """Returns whether a `load-library` file has declared this command."""
    return spec not in BUILT_IN

"""The commands of one node as the engine looks them up: once for each request."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from starling.cluster.commands import BUILT_IN
from starling.cluster.engine.propagate import ALL, REPLICAS
from starling.cluster.server.statistics import Statistics
from starling.cluster.spec.command import COMMANDS, CommandSpec, CommandStats, Handler
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.fast_reader import intern_name

NO_KEYS, SEVERAL_SLOTS = -1, -2


def common_slot(keys: list[bytes]) -> int:
    """The slot of all these keys; NO_KEYS and SEVERAL_SLOTS where they have none."""
    if not keys:
        return NO_KEYS
    slots = {key_slot(key) for key in keys}
    return slots.pop() if len(slots) == 1 else SEVERAL_SLOTS


def named(renamed: tuple[tuple[str, ...], ...]) -> dict[bytes, CommandSpec]:
    """Every command under its name where rename-command has said these pairs; an empty new name takes one
    away. Raises ValueError with Redis's reason."""
    specs = dict(COMMANDS)
    for pair in renamed:
        old, new = [word.lower().encode(errors="surrogateescape") for word in pair]
        spec = specs.pop(old, None)
        if spec is None:
            raise ValueError("No such command in rename-command")
        if new in specs:
            raise ValueError("Target command name already exists")
        if new:
            specs[new] = spec
    return specs


class CommandEntry:
    """A command or subcommand, with what each request of it needs at hand."""

    __slots__ = (
        "argc_min",
        "asks",
        "first",
        "first_key",
        "flags",
        "grows",
        "handler",
        "has_fixed_arity",
        "is_container",
        "is_keyed",
        "key_step",
        "last_key",
        "may_replicate",
        "may_script",
        "name",
        "only_reads",
        "runs_scripts",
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
        self.name = spec.name
        self.flags = spec.flags | spec.hidden_flags
        self.argc_min = spec.argc_min
        self.has_fixed_arity = spec.has_fixed_arity
        self.first_key, self.last_key, self.key_step = (0, 0, 0) if spec.is_movable else spec.key_range
        self.is_keyed = bool(spec.key_specs) or spec.key_finder is not None
        self.writes = spec.writes
        self.may_replicate = spec.writes or "may_replicate" in self.flags
        # Whoever listens at a replica is to hear a message, and nobody when a file is loaded.
        self.targets = REPLICAS if "pubsub" in self.flags else ALL
        self.may_script = "noscript" not in self.flags
        self.runs_scripts = "runs_scripts" in self.flags
        self.grows = "denyoom" in self.flags
        self.asks = "asking" in self.flags
        self.only_reads = not (self.may_replicate or self.runs_scripts)
        self.first = spec.name.count("|") + 1
        self.is_container = spec.handler is None
        """Whether only its subcommands do anything."""
        self.subcommands: dict[bytes, CommandEntry] = {}
        if spec.handler is not None:
            self.handler = spec.handler

    def can_run(self, words: int) -> bool:
        """Whether it does something with a request of so many words."""
        fits = words == self.argc_min or (words > self.argc_min and not self.has_fixed_arity)
        return fits and not self.is_container

    def slot(self, argv: list[bytes]) -> int:
        """The slot of all keys that a request names, as common_slot() has it."""
        at, step = self.first_key, self.key_step
        if not step or at >= len(argv):
            return common_slot(self.spec.keys(argv))
        last = self.last_key if self.last_key >= 0 else len(argv) + self.last_key
        slot = key_slot(argv[at])
        while (at := at + step) <= last:
            if key_slot(argv[at]) != slot:
                return SEVERAL_SLOTS
        return slot

    def find(self, argv: Sequence[bytes]) -> CommandEntry | None:
        """Itself, or the subcommand that a request names; None for an unknown one."""
        if not self.subcommands or len(argv) < 2:
            return self
        return self.subcommands.get(argv[1].lower())


class CommandTable:
    """All commands of one node, under their names in this node's configuration.

    A command's declaration is evaluated when it is first asked for, not for all of them at each start.
    `adapt_library_command` is then called with the entry of a command that is not built in.
    """

    def __init__(
        self,
        statistics: Statistics,
        renamed: tuple[tuple[str, ...], ...] = (),
        adapt_library_command: Callable[[CommandEntry], None] | None = None,
    ) -> None:
        self._statistics = statistics
        self._adapt_library_command = adapt_library_command
        self.specs = named(renamed)
        """Every command under its name here."""
        self._entries: dict[bytes, CommandEntry] = {}
        self.hot: dict[bytes, CommandEntry] = {}
        """What the hot path may serve of what was asked for, in the spellings of clients: GET and get."""

    def get(self, name: bytes) -> CommandEntry | None:
        """A top-level command, in any case."""
        name = name.lower()
        entry = self._entries.get(name)
        if entry is None and name in self.specs:
            entry = self._entries[name] = self._entry(self.specs[name])
            if not entry.subcommands and not entry.is_container and "protected" not in entry.flags:
                self.hot[intern_name(name)] = self.hot[intern_name(name.upper())] = entry
        return entry

    def hot_subcommand(self, argv: Sequence[bytes]) -> CommandEntry | None:
        """What the hot path may serve of the subcommands that were asked for."""
        container = self._entries.get(argv[0].lower())
        if container is None or len(argv) < 2:
            return None
        entry = container.subcommands.get(argv[1].lower())
        return None if entry is None or "protected" in entry.flags else entry

    def _entry(self, spec: CommandSpec) -> CommandEntry:
        entry = CommandEntry(spec, self._statistics.of(spec.name))
        if spec not in BUILT_IN and not entry.is_container and self._adapt_library_command is not None:
            self._adapt_library_command(entry)
        entry.subcommands = {child: self._entry(each) for child, each in spec.subcommands.items()}
        return entry

    def find(self, argv: Sequence[bytes]) -> CommandEntry | None:
        """The command or subcommand that a request names."""
        entry = self.hot.get(argv[0])
        if entry is not None:
            return entry
        entry = self.get(argv[0])
        return entry.find(argv) if entry is not None else None

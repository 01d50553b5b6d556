"""Chooses the name under which a command from `rename-command` is propagated."""

from __future__ import annotations

from starling.cluster.server.server import Server
from starling.cluster.spec.command import COMMANDS, CommandSpec


class Renames:
    """Restores the built-in name, which every node accepts from a primary or an AOF, whatever it has renamed.

    The client's name stays in two cases. Redis accepts only its own new name, which is likely to be ours.
    And if another command has taken the built-in name, nodes with our configuration would run that one.
    """

    def __init__(self, server: Server, specs: dict[bytes, CommandSpec]) -> None:
        """`specs` has the commands by their new names."""
        self._server = server
        built_in = {spec: name for name, spec in COMMANDS.items()}
        self._built_in = {
            new: built_in[spec] for new, spec in specs.items() if built_in.get(spec, new) != new
        }
        self._taken = {new: old for new, old in self._built_in.items() if old in specs}
        self.aliases = {new: old for new, old in self._taken.items() if not _only_reads(specs[new])}
        """The built-in name for each new name that the stream may contain. The others stay secret."""

    def propagated(self, argv: list[bytes], rewritten: list[list[bytes]] | None) -> list[list[bytes]] | None:
        """Takes a request and its handler's replacements, and returns the replacements to propagate."""
        sent = argv[0]
        name = sent.lower()
        built_in = self._built_in.get(name)
        # A replica's AOF must have the bytes of the stream.
        if built_in is None or self._server.replication.primary is not None:
            return rewritten
        if name in self._taken or self._server.primary_side.has_had_redis_replica:
            self.aliases[name] = built_in
            return rewritten
        # A handler's own commands already have built-in names, even if one is spelled like the request.
        commands = [argv] if rewritten is None else rewritten
        return [[built_in.upper(), *each[1:]] if each[0] is sent else each for each in commands]


def _only_reads(spec: CommandSpec) -> bool:
    return not (spec.writes or "may_replicate" in spec.flags | spec.hidden_flags or spec.subcommands)

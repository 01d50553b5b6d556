"""Large keys that are spread unevenly, so that balancing by memory and maxmemory have work to do."""

from __future__ import annotations

import itertools

from starling.protocol.keyslot import key_slot
from starling.protocol.resp.types import Reply
from starling.tools.sim.autopilot.state import ManagedState
from starling.tools.sim.nodes.cluster import NoReplyError

VALUE_BYTES = 100_000
_KEYS_PER_THIRD = (18, 6, 6)
FULLEST_BYTES = max(_KEYS_PER_THIRD) * VALUE_BYTES
"""The most data that a shard has before anything moves."""
_IN_DATABASE = "redis.call('SELECT', ARGV[1]) return redis.call(unpack(ARGV, 2))"


class Ballast:
    """Writes the keys once, and reads them at the end of the run."""

    def __init__(self, state: ManagedState) -> None:
        self._state = state
        self._keys: list[str] = []

    def write(self) -> None:
        """Writes the keys. No fault may be in force."""
        fleet = self._state.cluster
        for third, count in enumerate(_KEYS_PER_THIRD):
            keys = (f"ballast:{number}" for number in itertools.count())
            self._keys += itertools.islice((key for key in keys if _slot(key) * 3 // 16384 == third), count)
        fleet.data_slots.update(map(_slot, self._keys))
        for key in self._keys:
            self._ask("SETRANGE", key, str(VALUE_BYTES - len(key)), key)

    def check(self) -> None:
        for key in self._keys:
            try:
                if self._ask("GETRANGE", key, str(-len(key)), "-1") != key.encode():
                    self._state.violated("linearizability", f"{key} is lost")
            except NoReplyError as error:
                self._state.violated("convergence", f"{key} cannot be read: {error}")

    def _ask(self, name: str, key: str, *args: str) -> Reply:
        """Runs a command in the key's database."""
        fleet, databases = self._state.cluster, self._state.setup.layout.databases
        if not databases:
            return fleet.ask(name, key, *args)
        database = databases[_slot(key) % len(databases)]
        return fleet.ask("EVAL", _IN_DATABASE, "1", key, str(database), name, key, *args)


def _slot(key: str) -> int:
    return key_slot(key.encode())

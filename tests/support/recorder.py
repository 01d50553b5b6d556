"""A variant of the test clusters' network proxy (starling.tools.testing.links) that also records cluster bus
traffic, so that tests can replay it.
"""

from __future__ import annotations

import asyncio
import pickle
from collections import deque
from pathlib import Path
from typing import TypeAlias

import uvloop

from starling.tools.testing.links import Bus, Inlet, Links, serve

KEPT = 10_000
Recording: TypeAlias = deque[tuple[int, bytes | bytearray]]
"""Recorded cluster bus traffic, as (destination bus port, bytes)."""


class Recorder(Links):
    def __init__(self) -> None:
        super().__init__()
        datagrams: Recording = deque(maxlen=KEPT)
        links: Recording = deque(maxlen=KEPT)
        self._kept = datagrams, links
        buses = self.buses

        class RecordedBus(Bus):
            def datagram_received(self, data: bytes, address: tuple[str, int]) -> None:
                datagrams.append((self.port, data))
                super().datagram_received(data, address)

        class RecordedInlet(Inlet):
            def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
                self.recorded = bytearray()
                if self.port in buses:
                    links.append((self.port, self.recorded))
                super().connection_made(transport)

            def data_received(self, data: bytes) -> None:
                self.recorded += data
                super().data_received(data)

        self.bus, self.inlet = RecordedBus, RecordedInlet

    async def save(self, path: str) -> None:
        """Pickles the recorded cluster bus traffic to `path`: the most recent datagrams, and the bytes sent
        by the connecting side of each TCP connection.
        """
        Path(path).write_bytes(pickle.dumps(self._kept))


def saved(path: Path) -> tuple[Recording, Recording]:
    """Loads the datagrams and TCP streams that Recorder.save() wrote."""
    found: tuple[Recording, Recording] = pickle.loads(path.read_bytes())
    return found


if __name__ == "__main__":
    uvloop.run(serve(Recorder()))

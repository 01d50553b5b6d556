"""Compares the answers to random requests with those of a Redis module, live or from a recording.

A recording has digests of the module's answers, so that the comparison also runs without it. To record them
again, set STARLING_MODULES_SERVER and STARLING_REWRITE=1.
"""

import os
import textwrap
from collections import Counter
from pathlib import Path
from zlib import crc32

from tests.parity.drive import COMMANDS_WANTED, FIRST_SEED
from tests.support.local import Local
from tests.support.oracle import Oracle
from tests.support.peers import modules_program


def _digest(answer):
    return f"{crc32(repr(answer).encode()) & 0xFFFFFF:06x}"


class Comparison:
    """`answers(raw_in, seed, count)` resets its keys, and yields a tuple for each request: its arguments,
    its raw reply, and anything else to compare. `raw_in(protocol)` returns the function that sends a request.
    """

    def __init__(self, name, answers, count=2000):
        self._path = Path(__file__).with_name(f"{name}_answers.txt")
        self._answers, self._count = answers, count

    def _ours(self, seed):
        local = Local()

        def raw_in(protocol):
            local.session.protocol = protocol
            return local.raw

        return self._answers(raw_in, seed, self._count)

    def with_the_module(self, folder):
        with Oracle(folder, modules_program()) as oracle:

            def theirs(seed):
                return self._answers(lambda protocol: oracle.connection(protocol).raw, seed, self._count)

            if os.environ.get("STARLING_REWRITE"):
                self._path.write_text(textwrap.fill(" ".join(map(_digest, theirs(0))), 110) + "\n")
            for seed in range(FIRST_SEED, FIRST_SEED + COMMANDS_WANTED, self._count):
                for ours, expected in zip(self._ours(seed), theirs(seed), strict=True):
                    assert ours == expected, f"seed {seed}"

    def with_the_recording(self):
        """Returns how often each command has succeeded."""
        successes = Counter()
        for ours, expected in zip(self._ours(0), self._path.read_text().split(), strict=True):
            assert _digest(ours) == expected, ours
            successes[ours[0][0].decode().upper()] += not ours[1].startswith(b"-")
        return successes

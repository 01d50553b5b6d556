"""The multi-client variant of the differential fuzzer in tests.parity.drive.

FAMILY = MultiClientFamily("SUBSCRIBE PUBLISH", (st.one_of(a_subscribe, a_publish),))
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import dataclass, replace

from tests.parity import draws as st
from tests.parity.corrections import CORRECTED_ERRORS, NO_DATABASE, is_corrected_step, is_reordered_flush
from tests.parity.drive import LATER, SOON, Case, Coverage, Differs, TooSlow
from tests.support.multi_client import Arg, ClientId, Step, compare_with_redis
from tests.support.oracle import Oracle

Request = tuple[Arg | ClientId, ...]

NOTHING: st.Draws[list[Step]] = st.just([])
STEPS_MIN = 20
STEPS_MAX = 60


def request(*each: st.Draws[object] | str) -> st.Draws[Request]:
    """Returns a random generator of requests. Each argument is either a generator of one value, or a fixed
    string that is split at spaces.
    """
    parts = [
        st.just(tuple(one.split())) if isinstance(one, str) else one.map(lambda arg: (arg,)) for one in each
    ]
    return st.tuples(*parts).map(lambda drawn: tuple(arg for part in drawn for arg in part))


def steps(*requests: str) -> list[Step]:
    """Parses lines such as "0 GET k" into steps, each a client number and the request that this client sends.
    An argument such as #2 stands for the CLIENT ID of client 2.
    """
    made = []
    for each in requests:
        client, *argv = each.split()
        made.append(
            Step(int(client), tuple(ClientId(int(arg[1:])) if arg[0] == "#" else arg for arg in argv))
        )
    return made


def listening(classes: str = "KEAmn") -> list[Step]:
    """Returns the setup requests that set notify-keyspace-events to `classes` and subscribe client 0 to all
    keyspace events.
    """
    return steps(f"1 CONFIG SET notify-keyspace-events {classes}", "0 PSUBSCRIBE __key*")


@dataclass(frozen=True)
class MultiClientFamily:
    """A group of related commands to fuzz against redis-server from several clients.

    The first `listeners` clients only receive messages and send no random requests. `before` generates the
    setup requests of a test case. In some cases, the keys in `expiring_keys` expire halfway through.
    """

    covers: str
    mixes: tuple[st.Draws[Request], ...]
    clients: int = 3
    listeners: int = 0
    before: st.Draws[list[Step]] = NOTHING
    expiring_keys: Sequence[str] = ()
    untaken: frozenset[tuple[str, str]] = frozenset()

    def cases(self) -> st.Draws[Case]:
        """Returns a random generator of test cases, each a sequence of requests sent by randomly chosen
        clients.
        """
        client = st.integers(self.listeners, self.clients - 1)
        made = []
        for mix in self.mixes:
            run = st.lists(st.builds(Step, client, mix), min_size=STEPS_MIN, max_size=STEPS_MAX)
            made += [run] * 9
            if self.expiring_keys:
                soon = st.builds(Step, client, request(SOON.decode(), st.sampled_from(self.expiring_keys)))
                late = st.just([Step(0, (LATER,))])
                ended = st.tuples(run, st.lists(soon, min_size=1, max_size=2), late, run)
                made.append(ended.map(lambda parts: [step for part in parts for step in part]))
        return st.builds(Case, st.sampled_from([2, 3]), self.before, st.one_of(*made))

    def play(self, oracle: Oracle, case: Case, soon_ms: int, coverage: Coverage | None) -> None:
        """Sends a test case's requests to Starling and to redis-server. Raises Differs if they disagree, or
        TooSlow if keys with a short TTL expired too early.
        """
        clock = _Expiry(soon_ms)
        script = [clock.translate(step) for step in (*case.options, *case.script)]
        try:
            played = compare_with_redis(
                oracle,
                script,
                clients=self.clients,
                protocol=case.protocol,
                before_step=clock.reached,
                is_corrected=is_corrected_step if oracle.is_redis_7_0 else is_reordered_flush,
                own_errors=(NO_DATABASE, *CORRECTED_ERRORS) if oracle.is_redis_7_0 else (NO_DATABASE,),
            )
        except AssertionError as difference:
            raise Differs(str(difference)) from None
        if coverage is not None:
            for argv, reply in played:
                coverage.note(tuple(argv), reply)


class _Expiry:
    """Makes keys expire in the middle of a test case: a SOON marker gives a key a short TTL, and a LATER
    marker waits for that TTL to pass.
    """

    def __init__(self, soon_ms: int) -> None:
        self._end_ms = time.time_ns() // 1_000_000 + soon_ms

    def translate(self, step: Step) -> Step:
        """Replaces a SOON marker, which means "give this key a short TTL", with a PEXPIREAT request. Returns
        any other request unchanged.
        """
        if step.argv[0] == SOON.decode():
            return replace(step, argv=("PEXPIREAT", step.argv[1], self._end_ms))
        return step

    def reached(self, step: Step) -> bool:
        """Returns whether the step is a LATER marker, and if so first sleeps until the keys with a short TTL
        have expired. Raises TooSlow if they expired before the marker was reached.
        """
        if step.argv[0] != LATER:
            return False
        if time.time_ns() // 1_000_000 >= self._end_ms:
            raise TooSlow
        while time.time_ns() // 1_000_000 <= self._end_ms:
            time.sleep(0.001)
        return True

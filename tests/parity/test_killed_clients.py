"""Tests that the rest of a pipeline finds no trace of a client that it has killed."""

import pytest

from tests.parity.ports import RealPort

pytestmark = pytest.mark.parity


def test_a_killed_subscriber_is_gone_at_once(server):
    with RealPort(server.port, [], 0) as port:
        port.connect().ask("SUBSCRIBE c", "PSUBSCRIBE c*", "SSUBSCRIBE c")
        kill, traces = "CLIENT KILL TYPE pubsub", ("PUBLISH c m", "SPUBLISH c m", "PUBSUB NUMPAT")
        assert port.other.ask(kill, *traces, kill, "CLIENT LIST TYPE pubsub") == [1, 0, 0, 0, 0, b""]

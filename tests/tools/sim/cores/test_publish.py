from __future__ import annotations

import pytest

from starling.tools.sim.cores.measure import Case
from starling.tools.sim.cores.publish import MESSAGES, publish
from starling.tools.sim.cores.runs import MEASURES


def test_messages_arrive_once_and_in_order_with_one_frame_per_node() -> None:
    figures = publish(Case(nodes=20)).figures
    assert (figures["missing"], figures["doubled"], figures["disordered"]) == (0, 0, 0)
    assert figures["frames_per_node"] == 1.0
    assert figures["receipts_per_node"] is not None
    assert figures["receipts_per_node"] < 1.0


@pytest.mark.slow
def test_packet_loss_loses_no_message() -> None:
    outcome = publish(Case(nodes=20, loss=0.05))
    figures = outcome.figures
    assert (figures["missing"], figures["doubled"], figures["disordered"]) == (0, 0, 0)
    assert len(outcome.times_ms) == MESSAGES * 19
    assert outcome == publish(Case(nodes=20, loss=0.05))


def test_dead_relays_lose_no_message() -> None:
    figures = MEASURES["publish-with-dead"](Case(nodes=20)).figures
    assert (figures["missing"], figures["doubled"], figures["disordered"]) == (0, 0, 0)

from __future__ import annotations

import os

import pytest

from starling.tools.bench.harness.results import Plan
from starling.tools.bench.harness.servers import REFERENCE
from starling.tools.bench.sections import memory
from starling.tools.bench.sections.memory import CONTENTS, pss_bytes, run_memory
from tests.tools.bench.conftest import LocalClient


def test_pss_of_this_process_is_measured() -> None:
    assert pss_bytes(os.getpid()) > 1_000_000


@pytest.mark.parametrize("title", CONTENTS)
def test_each_data_set_has_the_requested_number_of_keys(title: str) -> None:
    client = LocalClient()
    CONTENTS[title](client, 30)
    assert client.call("DBSIZE") == 30


@pytest.mark.slow
def test_bytes_per_key_are_measured_in_one_round(plan: Plan, monkeypatch: pytest.MonkeyPatch) -> None:
    title = "string of 100 bytes"
    monkeypatch.setattr(memory, "CONTENTS", {title: CONTENTS[title]})
    (row,) = run_memory(Plan(plan.programs, 3, 0.1, 30_000))
    assert 100 < (row.value(REFERENCE) or 0) < 1000
    assert len(row.rounds) == 1

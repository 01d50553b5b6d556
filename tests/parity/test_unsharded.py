"""Compares the primary of an unsharded cluster with a standalone redis-server, on random requests."""

from functools import partial

import pytest

from starling.cluster.spec.options import ServerOptions
from tests.parity import drive
from tests.parity.families.standalone import FAMILIES
from tests.support import multi_client
from tests.support.engine_harness import EngineHarness
from tests.support.local import NOW_MS, Local, owner_of_every_slot


def unsharded_harness():
    options = ServerOptions()
    options.cluster_unsharded = True
    return EngineHarness(options, owner_of_every_slot(NOW_MS))


@pytest.mark.parametrize("name", FAMILIES)
def test_an_unsharded_primary_answers_as_a_standalone_server(reference, monkeypatch, name):
    if reference.is_redis_7_0:
        pytest.skip("needs Redis 7.4 from `make peers`")
    monkeypatch.setattr(drive, "Local", partial(Local, unsharded=True))
    monkeypatch.setattr(multi_client, "EngineHarness", unsharded_harness)
    drive.drive(reference, FAMILIES[name], drive.COMMANDS_WANTED // 25, needs_coverage=False)

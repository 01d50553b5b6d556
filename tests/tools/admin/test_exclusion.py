from __future__ import annotations

from contextlib import closing

import pytest

from starling.testing import AdminError, Cluster
from starling.tools.admin.client import show
from starling.tools.admin.migration import exclusion
from starling.tools.admin.nodes import topology
from starling.tools.cli import main

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("testing")]


def test_fix_excludes_other_operations_but_moves_can_run_together(
    starling_cluster: Cluster, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(exclusion, "_TIMEOUT_S", 0.1)
    source, target, _ = starling_cluster.primaries()
    fix = ["fix", show(source.admin.address)]
    with closing(topology.Cluster(target.admin.address)) as others:
        with exclusion.exclusive_operation(others, "repair"):
            assert main(fix) == 1
            with pytest.raises(AdminError, match="a repair of slots is under way"):
                starling_cluster.move_slots(1, source, target)
        assert main(fix) == 0
        with exclusion.exclusive_operation(others, "move"):
            assert main(fix) == 1
            assert "a move of slots is under way" in capsys.readouterr().err
            starling_cluster.move_slots(1, source, target)

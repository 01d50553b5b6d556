from __future__ import annotations

from contextlib import closing

import pytest

from starling.testing import AdminError, Cluster
from starling.tools.lib.client.connection import show
from starling.tools.lib.migration import exclusion
from starling.tools.lib.nodes import topology

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("testing")]


def test_fix_excludes_other_operations_but_moves_can_run_together(
    starling_cluster: Cluster, monkeypatch: pytest.MonkeyPatch, starling
) -> None:
    monkeypatch.setattr(exclusion, "_TIMEOUT_S", 0.1)
    source, target, _ = starling_cluster.primaries()
    fix = ["fix", show(source.admin.address)]
    with closing(topology.Cluster(target.admin.address)) as others:
        with exclusion.exclusive_operation(others, "repair"):
            starling(*fix, code=1)
            with pytest.raises(AdminError, match="a repair of slots is under way"):
                starling_cluster.move_slots(1, source, target)
        starling(*fix)
        with exclusion.exclusive_operation(others, "move"):
            assert "a move of slots is under way" in starling(*fix, code=1).err
            starling_cluster.move_slots(1, source, target)

from __future__ import annotations

from starling.tools.lib.local.ports import free_port


def test_unreachable_cluster_is_an_error(starling) -> None:
    where = f"127.0.0.1:{free_port()}"
    assert f"cannot talk to {where}" in starling("dashboard", where, code=1).err

"""A single core that owns slots to migrate key by key."""

from __future__ import annotations

from starling.cluster.core.core import Core
from tests.cluster.core.single_core import add_member, make_core


def source() -> Core:
    core = make_core(slots=(1, 2))
    add_member(core, 1, slots=range(10, 20), epoch=4)
    add_member(core, 2, of=1)
    return core

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from starling.cluster.core.effects import Persist, Send
from tests.cluster.core.single_core import make_core, save_config


def test_each_announcement_raises_the_incarnation_and_a_restart_starts_above_it() -> None:
    core = make_core(members=1)
    saved = save_config(core)
    seen = [core.me.incarnation]
    announcements: list[Callable[[], None]] = [
        core._components.announcer.member,
        core._components.announcer.claim,
        partial(core._components.announcer.member, above=50),
    ]
    for announce in announcements:
        announce()
        core._settle()
        seen.append(core.me.incarnation)
        effects = core.take_effects()
        kinds = [type(effect) for effect in effects]
        if Persist in kinds:
            assert kinds.index(Persist) < kinds.index(Send)
            saved = next(effect.text for effect in effects if isinstance(effect, Persist))
        assert make_core(saved=saved).me.incarnation > seen[-1]
    assert seen == sorted(set(seen))
    assert seen[-1] == 51


def test_a_claim_is_announced_together_with_a_member_fact() -> None:
    core = make_core(members=1)
    core._components.announcer.claim()
    kinds = {type(spreading.fact).__name__ for spreading in core._components.gossip._spreading.values()}
    assert kinds == {"ClaimFact", "MemberFact"}
    assert core.me.claim_version == core.me.incarnation

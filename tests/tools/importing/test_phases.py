"""The order that the table of an import's phases allows."""

from starling.tools.importing.driver import Import
from starling.tools.importing.phases import TRANSITIONS, Event, Phase


def reachable(start, *, without=()):
    found, pending = set(), [start]
    while pending:
        for event, phase in TRANSITIONS.get(pending.pop(), {}).items():
            if phase not in found and event not in without and phase not in without:
                found.add(phase)
                pending.append(phase)
    return found


def test_each_phase_has_a_method_and_a_way_to_the_end():
    assert reachable(Phase.CHECK) == {*Phase} - {Phase.CHECK}
    for phase in TRANSITIONS:
        assert callable(getattr(Import, f"_{phase.name.lower()}")) and Phase.DONE in reachable(phase)


def test_a_new_copy_opens_only_after_each_phase_before_that():
    for needed in (Phase.WRITE, Phase.FOLLOW, Phase.BUILD, Phase.WAIT, Phase.CLOSE):
        assert Phase.OPEN not in reachable(Phase.RESUME, without=(needed, Event.KEEP_COPY))


def test_a_failure_of_the_target_never_continues_a_copy():
    assert {each.get(Event.TARGET_FAILED) for each in TRANSITIONS.values()} == {Phase.RESUME, None}

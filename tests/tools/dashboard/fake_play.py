"""A fault injector for the dashboard that touches no node."""

from __future__ import annotations

from starling.tools.dashboard.play.api import Description, State
from starling.tools.testing.node import MisuseError


class FakePlay:
    """A stand-in for the fault injector of `starling dashboard --play`, which records the actions that it
    receives.
    """

    def __init__(self) -> None:
        self.acts: list[tuple[str, dict[str, str]]] = []

    def describe(self) -> Description:
        return {"actions": [], "scenes": []}

    def state(self) -> State:
        return {"load": None, "scene": None, "offers": {}, "faults": [], "doing": ""}

    def act(self, name: str, arguments: dict[str, str]) -> None:
        if name != "kill":
            raise MisuseError(f"there is no '{name}'")
        self.acts.append((name, arguments))

"""What the page needs of whoever can harm the cluster on purpose: faults, a load and guided scenes.

All of it is ready for JSON. Nodes are named by their address, HOST:PORT.
"""

from __future__ import annotations

from typing import Literal, NotRequired, Protocol, TypedDict


class Argument(TypedDict):
    """The page asks for it before it acts: `node` is one node, `primary` one that is no replica, `nodes` some
    of them with commas between, `number` a whole number up to `most`. `title` stands beside the field,
    `default` in it."""

    name: str
    kind: Literal["node", "primary", "nodes", "number"]
    most: NotRequired[int]
    title: NotRequired[str]
    default: NotRequired[str]


class Action(TypedDict):
    """A button. If its first argument is a `node` or a `primary`, it stands at the nodes; else beside the
    scenes."""

    name: str
    title: str
    hint: str
    arguments: list[Argument]


class Scene(TypedDict):
    """A guided scene: it is begun by the action `scene` with the argument `name`. Each of `captions` is one
    step of it: a line that says what happens, or what to look at."""

    name: str
    title: str
    captions: list[str]


class Description(TypedDict):
    """What does not change while the dashboard runs."""

    actions: list[Action]
    scenes: list[Scene]


class Load(TypedDict):
    """Writes so far: those acknowledged, those of them that are lost, and those that had to wait for long.
    `refusal` is why one fails now, if any does."""

    is_running: bool
    writes: int
    lost: int
    late: int
    longest_wait_ms: int
    refusal: str


class Playing(TypedDict):
    """A scene that is on: `step` counts its captions from 0. `text` has what is to be read at this step
    besides, in paragraphs; one that begins with `## ` is a heading. While `is_busy`, what the caption says is
    still happening. Then the action `next` goes on, until `is_over`, and `stop` ends it at any time."""

    name: str
    step: int
    text: list[str]
    is_busy: bool
    is_over: bool


class State(TypedDict):
    """What changes. `offers` has the names of the actions that make sense for each node now, by the node's
    address; `faults` a line for each fault that is on; `doing` is what is being done, or waited for."""

    load: Load | None
    scene: Playing | None
    offers: dict[str, list[str]]
    faults: list[str]
    doing: str


class Play(Protocol):
    """Called from several threads."""

    def describe(self) -> Description:
        """Asked for when a page opens."""

    def state(self) -> State:
        """Asked for twice a second while a page is open: it must not wait."""

    def act(self, name: str, arguments: dict[str, str]) -> None:
        """Does an action, or begins it; the page goes on meanwhile. Raises AdminError, whose text the page
        shows."""

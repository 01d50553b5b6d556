"""The interface between the dashboard and `--play`, which injects faults, writes data and plays scenes.

All types are JSON-serialisable. Nodes are identified by their address, HOST:PORT.
"""

from __future__ import annotations

from typing import Literal, NotRequired, Protocol, TypedDict


class Argument(TypedDict):
    """An argument that the page collects before it runs an action.

    The kinds are `node` (one node), `primary` (one primary), `nodes` (a comma-separated list) and `number`
    (an integer up to `most`). `title` is the field's label and `default` its initial value.
    """

    name: str
    kind: Literal["node", "primary", "nodes", "number"]
    most: NotRequired[int]
    title: NotRequired[str]
    default: NotRequired[str]


class Action(TypedDict):
    """A button. It appears in a node's details if its first argument is a node, and with the scenes
    otherwise.
    """

    name: str
    title: str
    hint: str
    arguments: list[Argument]


class Scene(TypedDict):
    """A guided scene, which the `scene` action starts by `name`. `captions` has one text for each step."""

    name: str
    title: str
    captions: list[str]


class Description(TypedDict):
    """The available actions and scenes, which do not change while the dashboard runs."""

    actions: list[Action]
    scenes: list[Scene]


class Load(TypedDict):
    """Counters of the background writers.

    `writes` counts acknowledged writes, `lost` those that later went missing, and `late` those that were
    slow. `refusal` is the error with which writes are currently failing, if any.
    """

    is_running: bool
    writes: int
    lost: int
    late: int
    longest_wait_ms: int
    refusal: str


class Playing(TypedDict):
    """The progress of the current scene.

    `step` is the index of its caption. `text` holds further paragraphs for this step; one that starts with
    `## ` is a heading. `is_busy` is true while the step is running. After that, the `next` action advances
    until `is_over`. The `stop` action ends the scene at any time.
    """

    name: str
    step: int
    text: list[str]
    is_busy: bool
    is_over: bool


class State(TypedDict):
    """The changing state of a play session.

    `offers` maps each node's address to the actions that currently apply to it. `faults` describes each
    active fault, and `doing` the operation in progress.
    """

    load: Load | None
    scene: Playing | None
    offers: dict[str, list[str]]
    faults: list[str]
    doing: str


class Play(Protocol):
    """A play session, as the dashboard uses it. Its methods are called from several threads."""

    def describe(self) -> Description:
        """Returns the available actions and scenes."""

    def state(self) -> State:
        """Returns the current state. It is called twice a second while a page is open, so it must not
        block.
        """

    def act(self, name: str, arguments: dict[str, str]) -> None:
        """Runs or starts an action, while the page keeps updating. Raises AdminError, which the page
        shows.
        """

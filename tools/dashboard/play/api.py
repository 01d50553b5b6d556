"""The interface between the dashboard and its `--play` mode, which injects faults, writes test data and runs
step-by-step failure demos, called scenes.

All types are JSON-serialisable. Nodes are identified by their address, HOST:PORT.
"""

from __future__ import annotations

from typing import Literal, NotRequired, Protocol, TypedDict


class Argument(TypedDict):
    """An input that the dashboard asks the user for before it runs an action such as Kill or Partition.

    The kinds are `node` (one node), `primary` (one primary), `nodes` (a comma-separated list) and `number`
    (an integer up to `most`). `title` is the field's label and `default` its initial value.
    """

    name: str
    kind: Literal["node", "primary", "nodes", "number"]
    most: NotRequired[int]
    title: NotRequired[str]
    default: NotRequired[str]


class Action(TypedDict):
    """A dashboard button that injects a fault or changes the cluster. It appears in the selected node's panel
    if its first argument is a node, and under "Manual faults" otherwise.
    """

    name: str
    title: str
    hint: str
    arguments: list[Argument]


class Scene(TypedDict):
    """A step-by-step failure demo, such as "A primary dies". The browser starts it by sending the `scene`
    action with its `name`. `captions` has one text for each step.
    """

    name: str
    title: str
    captions: list[str]


class Description(TypedDict):
    """The buttons and step-by-step demos (scenes) that `--play` offers. They never change while it runs."""

    actions: list[Action]
    scenes: list[Scene]


class Load(TypedDict):
    """Counters of the background clients that write to the cluster during `starling dashboard --play`.

    `writes` counts acknowledged writes, and `late` those that took more than a second. `checked` counts those
    that were read back, and `lost` the missing ones among them. `checked` is None from any fault or recovery
    until the next successful read, and `lost` is then only a lower bound. `refusal` is the error with which
    writes are currently failing, if any.
    """

    is_running: bool
    writes: int
    checked: int | None
    lost: int
    late: int
    longest_wait_ms: int
    refusal: str


class Playing(TypedDict):
    """The progress of the step-by-step failure demo (scene) that the dashboard is showing.

    `step` is the index of the current step. `text` holds paragraphs to show below its caption; one that
    starts with `## ` is a heading. `is_busy` is true while the step is running. After that, the browser sends
    the `next` action to advance, until `is_over`. The `stop` action ends the demo at any time.
    """

    name: str
    step: int
    text: list[str]
    is_busy: bool
    is_over: bool


class State(TypedDict):
    """The changing state of `starling dashboard --play`, as it is sent to the browser.

    `offers` maps each node's address to the names of the actions (kill, pause, ...) that currently apply to
    it. `faults` describes each injected fault that is active, and `doing` the operation in progress.
    """

    load: Load | None
    scene: Playing | None
    offers: dict[str, list[str]]
    faults: list[str]
    doing: str


class Play(Protocol):
    """Lets the dashboard inject faults and run demos in `--play` mode. Several threads call it."""

    def describe(self) -> Description:
        """Returns the buttons and step-by-step demos that the dashboard should offer."""

    def state(self) -> State:
        """Returns the faults, write counters and demo progress. Polled twice a second, it must not block."""

    def act(self, name: str, arguments: dict[str, str]) -> None:
        """Runs the action, such as `kill`, that the user clicked. state() may be called in the meantime.

        Raises AdminError on failure, and the browser shows its message.
        """

"""Implements `starling dashboard --play`: it injects the faults that the user clicks, runs step-by-step
failure demos (scenes), and keeps clients writing to detect data loss.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Self

from starling.tools.dashboard.play.actions import ACTIONS, DEAD, PAUSED, RUNNING
from starling.tools.dashboard.play.api import Argument, Description, Playing, State
from starling.tools.dashboard.play.load import Load
from starling.tools.faults.page import Page, read_page
from starling.tools.faults.player import Player
from starling.tools.faults.scenario import HEAL, Step, read_scenario
from starling.tools.lib.client.connection import show
from starling.tools.lib.console.output import say
from starling.tools.lib.errors import AdminError
from starling.tools.testing.cluster import Cluster
from starling.tools.testing.existing import ExistingCluster
from starling.tools.testing.network import NETWORK_FAULTS
from starling.tools.testing.node import TIMEOUT_S, Node
from starling.tools.testing.running import RunningCluster

COURSE = Path(__file__).parent / "course"
if not COURSE.is_dir():  # A source tree without symbolic links.
    COURSE = Path(__file__).resolve().parents[3] / "docs" / "course"
_POLL_S = 0.25
_CHECK_EVERY_S = 60.0
_CHECK = "check the writes"


def course() -> list[Page]:
    """Reads the failure demos from docs/course, in order. The HTTP API identifies them by file name."""
    return [read_page(path) for path in sorted(COURSE.glob("[0-9]*.md"))]


@dataclass
class Scene:
    """The state of the running step-by-step failure demo. `page` is its parsed Markdown file, `step` the
    index of the current step, and `output` that step's log lines.
    """

    page: Page
    step: int = 0
    output: list[str] = field(default_factory=list)
    is_busy: bool = True
    is_over: bool = False


class ClusterPlay:
    """Applies the actions that the user clicks in the dashboard (kill, pause, ...) to a cluster, one at a
    time.

    It is a context manager, inside which background clients keep writing to the cluster. On exit it undoes
    all injected faults, unless the cluster is a temporary one that `--play` started.
    """

    def __init__(self, cluster: RunningCluster, pages: Sequence[Page]) -> None:
        self._cluster = cluster
        is_own = isinstance(cluster, Cluster)
        impossible = NETWORK_FAULTS if cluster.network is None else frozenset()
        impossible |= {"move-slots", "rebalance"} if not cluster.spread else set()
        is_managed = cluster.autopilot.is_on
        self._actions = {
            name: action
            for name, action in ACTIONS.items()
            if (is_own or not action.needs_own_cluster)
            and (is_managed or not action.needs_autopilot)
            and name not in impossible
        }
        self._pages = {
            page.name: page
            for page in pages
            if is_own and impossible.isdisjoint(step.action for step in page.steps)
        }
        self._load = Load(cluster)
        self._player = Player(cluster, self._record_output)
        self._scene: Scene | None = None
        self._doing = ""
        self._lock = threading.Lock()
        self._has_ended = threading.Event()
        self._checker = threading.Thread(target=self._check_periodically, daemon=True)

    def __enter__(self) -> Self:
        self._load.begin()
        self._checker.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._has_ended.set()
        try:
            if isinstance(self._cluster, ExistingCluster):
                self._release(self._cluster)
        finally:
            self._checker.join()  # A running check starts new writers, and reads the keys that end() deletes.
            self._load.end()

    def _release(self, cluster: ExistingCluster) -> None:
        say("Healing the cluster ...")
        with self._lock:
            left = cluster.release()
        for node in left:
            say(f"{node.port} stays {_state_of(node)}, because the dashboard did not stop it.")
        if not left:
            say("All nodes are running again.")

    def _check_periodically(self) -> None:
        """Keeps the count of lost writes current. Once a minute, if no fault is active, it also deletes the
        checked keys, which would otherwise fill the memory.
        """
        checked_s = time.monotonic()
        while not self._has_ended.wait(_POLL_S):
            self._load.read_back()
            if time.monotonic() >= checked_s + _CHECK_EVERY_S and not self._faults():
                with suppress(AdminError), self._exclusive(_CHECK):
                    self._load.check()
                checked_s = time.monotonic()

    @contextmanager
    def _exclusive(self, what: str, timeout_s: float = 2.0) -> Iterator[None]:
        has_lock = self._lock.acquire(timeout=timeout_s)
        if not has_lock and self._doing == _CHECK:
            # The user did not ask for the periodic check, so wait for it rather than refuse the action.
            has_lock = self._lock.acquire(timeout=TIMEOUT_S)
        if not has_lock:
            raise AdminError(f"busy: '{self._doing}' is still in progress")
        self._doing = what
        try:
            yield
        finally:
            self._doing = ""
            self._lock.release()

    def _record_output(self, line: str) -> None:
        if self._scene is not None:
            self._scene.output.append(line)

    def describe(self) -> Description:
        """Returns the buttons and step-by-step demos that the dashboard should offer for this cluster."""
        return {
            "actions": [action.to_json(name) for name, action in self._actions.items()],
            "scenes": [
                {"name": page.name, "title": page.title, "captions": [part.caption for part in page.parts]}
                for page in self._pages.values()
            ],
        }

    def state(self) -> State:
        """Returns the write counters, demo progress, active faults and per-node actions to show."""
        return {
            "load": self._load.to_json(),
            "scene": self._playing(),
            "offers": {
                show(node.admin.address): [
                    name for name, action in self._actions.items() if _state_of(node) in action.valid_states
                ]
                for node in list(self._cluster.nodes)
            },
            "faults": self._faults(),
            "doing": self._doing,
        }

    def _playing(self) -> Playing | None:
        if (scene := self._scene) is None:
            return None
        closing = scene.page.closing if scene.is_over else ()
        return {
            "name": scene.page.name,
            "step": scene.step,
            "text": [*scene.output, *closing],
            "is_busy": scene.is_busy,
            "is_over": scene.is_over,
        }

    def _faults(self) -> list[str]:
        """Returns one line for each dead or paused node and each injected network fault."""
        nodes, faults = list(self._cluster.nodes), self._cluster.faults
        found = [f"{node.port} is {_state_of(node)}" for node in nodes if _state_of(node) != RUNNING]
        if sides := set(faults.sides.values()):
            ports = [
                " ".join(str(node.port) for node in nodes if faults.sides.get(node.address) == side)
                for side in sides
            ]
            found.append(f"network partition: {' | '.join(ports)}")
        if faults.delay_s:
            found.append(f"traffic between nodes is delayed by {1000 * faults.delay_s:.0f} ms")
        if faults.loss:
            found.append(f"{faults.loss:.0%} of the traffic between nodes is dropped")
        return found

    def act(self, name: str, arguments: dict[str, str]) -> None:
        """Runs an action that the user clicked, such as `kill` or a demo's `next`, and returns when it has
        finished.

        Raises AdminError if the action is invalid or fails, or if another one is still running.
        """
        if name == "scene":
            self._begin_scene(arguments.get("name", ""))
        elif name == "next":
            self._next_step()
        elif name == "stop":
            self._scene = None
            with self._exclusive("heal", TIMEOUT_S):
                self._cluster.heal()
                self._load.check()
        elif action := self._actions.get(name):
            with self._exclusive(action.title):
                values = {
                    one["name"]: self._scenario_argument(one, arguments.get(one["name"], ""))
                    for one in action.arguments
                }
                values["new"] = str(len(self._cluster.nodes) + 1)
                for step in read_scenario([line.format(**values) for line in action.lines]):
                    self._play_step(step)
        else:
            raise AdminError(f"there is no action '{name}'")

    def _scenario_argument(self, spec: Argument, value: str) -> str:
        """Converts a value entered in the dashboard to the syntax of a `starling chaos` scenario.

        A number stays as it is, and each node address becomes a reference such as `node 2`. Raises AdminError
        if the value is invalid.
        """
        if spec["kind"] == "number":
            if not value.isdecimal() or int(value) > spec["most"]:
                raise AdminError(f"'{value}' is not an integer from 0 to {spec['most']}")
            return value
        if not value:
            raise AdminError("choose a node first")
        numbers = {show(node.admin.address): str(at) for at, node in enumerate(self._cluster.nodes, 1)}
        names = value.split(",")
        if unknown := [name for name in names if name not in numbers]:
            raise AdminError(f"'{unknown[0]}' is not a node of this cluster")
        return " ".join(f"node {numbers[name]}" for name in names)

    def _begin_scene(self, name: str) -> None:
        if name not in self._pages:
            raise AdminError(f"there is no scene '{name}'")
        assert isinstance(self._cluster, Cluster)
        with self._exclusive("reset the cluster"):
            self._scene = scene = Scene(self._pages[name])
            self._load.end()
            with self._running(scene):
                self._cluster.reset()
                self._load.begin()
                self._play_part(scene)

    def _next_step(self) -> None:
        with self._exclusive("play the scene"):
            if (scene := self._scene) is None or scene.is_over:
                raise AdminError("no scene is in progress")
            scene.step += 1
            scene.output = []
            with self._running(scene):
                self._play_part(scene)

    @contextmanager
    def _running(self, scene: Scene) -> Iterator[None]:
        """Marks `scene` as busy during the block. An AdminError ends the demo and is shown in its output."""
        scene.is_busy = True
        try:
            yield
        except AdminError as error:
            scene.output.append(f"The step failed: {error}")
            scene.is_over = True
            raise
        finally:
            scene.is_busy = False

    def _play_part(self, scene: Scene) -> None:
        for step in scene.page.parts[scene.step].steps:
            self._doing = step.text
            self._play_step(step)
            if step.action == HEAL and self._load.lost:
                raise AdminError(f"{self._load.lost} acknowledged writes are lost")
        scene.is_over = scene.step == len(scene.page.parts) - 1

    def _play_step(self, step: Step) -> None:
        self._player.play(step, self._load)
        if step.action == HEAL:
            self._load.check()


def _state_of(node: Node) -> str:
    return RUNNING if node.is_running else PAUSED if node.is_paused else DEAD

"""Plays with a cluster for a page: faults by hand, guided scenes, and a load whose losses are counted."""

from __future__ import annotations

import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Self

from starling.tools.admin.client import AdminError, show
from starling.tools.chaos.page import Page, read_page
from starling.tools.chaos.player import Player
from starling.tools.chaos.scenario import HEAL, Step, read_scenario
from starling.tools.play.actions import ACTIONS, DEAD, PAUSED, RUNNING
from starling.tools.play.api import Argument, Description, Playing, State
from starling.tools.play.load import Load
from starling.tools.testing.cluster import Cluster
from starling.tools.testing.node import TIMEOUT_S, Node
from starling.tools.testing.running import RunningCluster

COURSE = Path(__file__).parent / "course"
_CHECK_EVERY_S = 60.0
_CHECK = "check the writes"


def course() -> list[Page]:
    """The guided scenes, in order."""
    return [read_page(path) for path in sorted(COURSE.glob("[0-9]*.md"))]


@dataclass
class Scene:
    """One that is on. `step` counts its parts, `said` has what has come of the present one."""

    page: Page
    step: int = 0
    said: list[str] = field(default_factory=list)
    is_busy: bool = True
    is_over: bool = False


class ClusterPlay:
    """A context manager: within it a load runs. At its end, a cluster that was not started for this is
    healed. One thing is done at a time."""

    def __init__(self, cluster: RunningCluster, pages: Sequence[Page]) -> None:
        self._cluster = cluster
        self._is_own = is_own = isinstance(cluster, Cluster)
        self._deeds = {
            name: action for name, action in ACTIONS.items() if is_own or not action.needs_own_cluster
        }
        self._pages = {page.name: page for page in pages if is_own}
        self._load = Load(cluster)
        self._player = Player(cluster, self._hear)
        self._scene: Scene | None = None
        self._doing = ""
        self._lock = threading.Lock()
        self._has_ended = threading.Event()

    def __enter__(self) -> Self:
        self._load.begin()
        threading.Thread(target=self._check_now_and_then, daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self._has_ended.set()
        if not self._is_own:
            with self._lock:
                self._cluster.heal()
        self._load.end()

    def _check_now_and_then(self) -> None:
        """What was written would fill the memory."""
        while not self._has_ended.wait(_CHECK_EVERY_S):
            if not self._faults():
                with suppress(AdminError), self._turn(_CHECK):
                    self._load.check()

    @contextmanager
    def _turn(self, what: str, patience_s: float = 2.0) -> Iterator[None]:
        has_turn = self._lock.acquire(timeout=patience_s)
        if not has_turn and self._doing == _CHECK:
            # Who plays has not asked for a check, so one is no reason to refuse anything.
            has_turn = self._lock.acquire(timeout=TIMEOUT_S)
        if not has_turn:
            raise AdminError(f"not now: '{self._doing}' is still going on")
        self._doing = what
        try:
            yield
        finally:
            self._doing = ""
            self._lock.release()

    def _hear(self, line: str) -> None:
        if self._scene is not None:
            self._scene.said.append(line)

    def describe(self) -> Description:
        """As the page wants it."""
        return {
            "actions": [action.to_json(name) for name, action in self._deeds.items()],
            "scenes": [
                {"name": page.name, "title": page.title, "captions": [part.caption for part in page.parts]}
                for page in self._pages.values()
            ],
        }

    def state(self) -> State:
        """As the page wants it."""
        load = self._load
        return {
            "load": {
                "is_running": load.is_running,
                "writes": load.acknowledged,
                "lost": load.lost,
                "late": load.late,
                "longest_wait_ms": round(1000 * load.longest_gap_s),
                "refusal": load.refusal,
            },
            "scene": self._playing(),
            "offers": {
                show(node.admin.address): [
                    name for name, action in self._deeds.items() if _condition(node) in action.valid_states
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
            "text": [*scene.said, *closing],
            "is_busy": scene.is_busy,
            "is_over": scene.is_over,
        }

    def _faults(self) -> list[str]:
        """Those that are on, in words."""
        nodes, faults = list(self._cluster.nodes), self._cluster.faults
        found = [f"{node.port} is {_condition(node)}" for node in nodes if _condition(node) != RUNNING]
        if sides := set(faults.sides.values()):
            ports = [
                " ".join(str(node.port) for node in nodes if faults.sides.get(node.address) == side)
                for side in sides
            ]
            found.append(f"the network is cut: {' | '.join(ports)}")
        if faults.delay_s:
            found.append(f"what nodes send arrives {1000 * faults.delay_s:.0f} ms later")
        if faults.loss:
            found.append(f"{faults.loss:.0%} of what nodes send is lost")
        return found

    def act(self, name: str, arguments: dict[str, str]) -> None:
        """Returns when it is done. Raises AdminError."""
        if name == "scene":
            self._begin_scene(arguments.get("name", ""))
        elif name == "next":
            self._go_on()
        elif name == "stop":
            self._scene = None
            with self._turn("heal", TIMEOUT_S):
                self._heal()
        elif action := self._deeds.get(name):
            with self._turn(action.title):
                words = {
                    one["name"]: self._word(one, arguments.get(one["name"], "")) for one in action.arguments
                }
                words["new"] = str(len(self._cluster.nodes) + 1)
                for step in read_scenario([line.format(**words) for line in action.lines]):
                    self._play_step(step)
        else:
            raise AdminError(f"there is no action '{name}'")

    def _word(self, asked: Argument, given: str) -> str:
        """An argument as a scenario has it."""
        if asked["kind"] == "number":
            if not given.isdecimal() or int(given) > asked["most"]:
                raise AdminError(f"'{given}' is no whole number from 0 to {asked['most']}")
            return given
        if not given:
            raise AdminError("choose a node first")
        numbers = {show(node.admin.address): str(at) for at, node in enumerate(self._cluster.nodes, 1)}
        names = given.split(",")
        if unknown := [name for name in names if name not in numbers]:
            raise AdminError(f"'{unknown[0]}' is no node that can be played with")
        return " ".join(f"node {numbers[name]}" for name in names)

    def _begin_scene(self, name: str) -> None:
        if name not in self._pages:
            raise AdminError(f"there is no scene '{name}'")
        assert isinstance(self._cluster, Cluster)
        with self._turn("bring the cluster back to how it was at the start"):
            self._scene = scene = Scene(self._pages[name])
            self._load.end()
            with self._told(scene):
                self._cluster.reset()
                self._load.begin()
                self._play_part(scene)

    def _go_on(self) -> None:
        with self._turn("play the scene"):
            if (scene := self._scene) is None or scene.is_over:
                raise AdminError("no scene is on that could go on")
            scene.step += 1
            scene.said = []
            with self._told(scene):
                self._play_part(scene)

    @contextmanager
    def _told(self, scene: Scene) -> Iterator[None]:
        """What goes wrong ends the scene, and stands below its caption."""
        scene.is_busy = True
        try:
            yield
        except AdminError as error:
            scene.said.append(f"This did not work: {error}")
            scene.is_over = True
            raise
        finally:
            scene.is_busy = False

    def _play_part(self, scene: Scene) -> None:
        for step in scene.page.parts[scene.step].steps:
            self._doing = step.text
            self._play_step(step)
        if self._load.lost:
            raise AdminError(f"{self._load.lost} acknowledged writes are lost")
        scene.is_over = scene.step == len(scene.page.parts) - 1

    def _play_step(self, step: Step) -> None:
        self._player.play(step, self._load)
        if step.action == HEAL:
            self._load.check()

    def _heal(self) -> None:
        self._cluster.heal()
        self._load.check()


def _condition(node: Node) -> str:
    return RUNNING if node.is_running else PAUSED if node.is_paused else DEAD

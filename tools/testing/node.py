"""One node of a cluster that is there to be harmed."""

from __future__ import annotations

import math
import shutil
import signal
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from threading import Thread

from starling.protocol.keyslot import key_slot
from starling.tools.admin.client import Access, Address, AdminError, Client
from starling.tools.admin.waiting import wait_until
from starling.tools.testing.event_log import Journal
from starling.tools.testing.health import ask, closed_slots, unserved
from starling.tools.up.fork_server import Process
from starling.tools.up.local import HOST
from starling.tools.up.ports import free_port
from starling.tools.up.processes import NodeDir, start, wait_until_serving

TIMEOUT_S = 30.0
"""So long all is waited for here, an answer of a node on a busy machine too."""
_WATCH_TIMEOUT_S = 1.0
"""A node that the test has paused since must not keep the watcher from asking the others."""


class MisuseError(AdminError, ValueError):
    """What was asked for makes no sense, and nothing was done."""


@dataclass(eq=False)
class Loss:
    """What a primary took away with it: `key` is in one of its slots."""

    key: str
    had_replicas: bool
    at_s: float = field(default_factory=time.monotonic)
    took_s: float = 0.0
    """Until others served it; 0 as long as nobody does."""
    is_over: bool = False
    """Whether wait_failover() has told of it."""

    def end(self) -> None:
        """Others serve it."""
        self.took_s = self.took_s or time.monotonic() - self.at_s


class Node:
    """A process on this machine. Clients connect to its `port` at 127.0.0.1, the other nodes to its
    `address`."""

    host = HOST
    """Where clients connect to its port."""

    def __init__(
        self,
        folder: Path,
        address: str,
        port: int,
        command: Sequence[str],
        directives: Callable[[str, int], Mapping[str, str]],
        access: Access,
        journal: Journal,
    ) -> None:
        self.address = address
        self.loss: Loss | None = None
        self.settings: dict[str, str] = {}
        """Directives for this node alone, from its next start on."""
        self._place = NodeDir(folder, port)
        self._first_port = port
        self._command = command
        self._directives = directives
        self._access = access
        self._journal = journal
        self._process: Process | None = None
        self.is_paused = False
        """Whether pause() was the last that it heard."""
        self.admin = Client((address, port), access, timeout_s=TIMEOUT_S)

    def __repr__(self) -> str:
        return f"<Node {self.port}>"

    def __str__(self) -> str:
        """As errors and events name it."""
        return str(self.port)

    @property
    def port(self) -> int:
        """Where clients connect."""
        return self._place.port

    @property
    def is_running(self) -> bool:
        """Whether its process is there and not paused."""
        return self._is_alive() and not self.is_paused

    def _is_alive(self) -> bool:
        return self._process is not None and self._process.poll() is None

    def _require_alive(self) -> None:
        if not self._is_alive():
            raise MisuseError(f"{self} is dead: only restart() brings it back")

    @property
    def is_at_home(self) -> bool:
        """Whether it has the port that it was first given."""
        return self.port == self._first_port

    def kill(self) -> None:
        """Ends the process at once, as a crash does: kill -9. A dead one stays dead."""
        if self._is_alive():
            self.note_loss()
            self._journal.note(f"kill {self.port}")
            self.end()

    def pause(self) -> None:
        """Stops the process where it is, as a machine that hangs: connections stay open, and nothing
        answers. Raises ValueError when it is dead."""
        self._require_alive()
        if self.is_running:
            self.note_loss()
            self._journal.note(f"pause {self.port}")
            self._send(signal.SIGSTOP)
            self.is_paused = True

    def resume(self) -> None:
        """Lets a paused process go on. For a moment it may still think that it is a primary. Raises
        ValueError when it is dead."""
        self._require_alive()
        if self.is_paused:
            self._journal.note(f"resume {self.port}")
            self._send(signal.SIGCONT)
            self.is_paused = False

    def restart(self, *, new_port: bool = False) -> None:
        """Kills the node if it is there, starts it with the data that it has on disk, and waits until it
        answers. With `new_port` it is at another port then, else at its first. Raises AdminError."""
        self.kill()
        port = free_port() if new_port else self._first_port
        self._journal.note(f"start {self.port}" + (f", now at port {port}" if port != self.port else ""))
        self._place = NodeDir(self._place.folder, port)
        self.admin = Client((self.address, port), self._access, timeout_s=TIMEOUT_S)
        self.start()
        self.wait_until_serving()

    def start(self) -> None:
        """Does not wait."""
        directives = {**self._directives(self.address, self.port), **self.settings}
        self._process = start(self._place, directives, self._command)
        self._journal.follow(self._place.log)

    def wait_until_serving(self) -> None:
        """Raises AdminError, with the node's last words, when it does not come up."""
        wait_until_serving(
            self.admin,
            self._place,
            lambda: not self.is_running,
            advice="(tests log in as the default user, with the cluster's option `password`)",
        )

    def end(self) -> None:
        """As kill(), but it is no fault that a test has made."""
        self._send(signal.SIGKILL)
        if self._process is not None:
            self._process.wait()
        self.admin.close()
        self.is_paused = False

    def clear(self) -> None:
        """A dead node forgets its data and the cluster; the log stays."""
        self.loss = None
        self.delete_data()
        (self._place.folder / "nodes.conf").unlink(missing_ok=True)

    def delete_data(self) -> None:
        """A dead node loses all its files except nodes.conf and the log."""
        for path in self._place.folder.glob("*"):
            if path.is_dir():
                shutil.rmtree(path)
            elif path != self._place.log and path.name != "nodes.conf":
                path.unlink()

    def note_loss(self) -> None:
        """Remembers what nobody serves until others do, and watches for that."""
        if self.is_running:
            with suppress(AdminError):
                members, me, _ = ask(self.admin)
                if me.slots:
                    followers = [one for one in members.values() if one.primary_id == me.id]
                    self.loss = Loss(key_in(closed_slots(me) or me.slots), had_replicas=bool(followers))
                    others = [one.address for one in members.values() if one is not me]
                    Thread(target=self._watch, args=(self.loss, others), daemon=True).start()

    def _watch(self, loss: Loss, others: Sequence[Address]) -> None:
        """Notes when others serve what was lost, whatever the test does meanwhile."""
        clients = [Client(address, self._access, timeout_s=_WATCH_TIMEOUT_S) for address in others]
        with suppress(AdminError):
            wait_until(
                "a failover", lambda: unserved(clients, loss.key) if self.loss is loss else "", math.inf
            )
            loss.end()
        for client in clients:
            client.close()

    def _send(self, number: signal.Signals) -> None:
        if self._process is not None:
            self._process.send_signal(number)


def key_in(slots: set[int]) -> str:
    """A key that falls into one of these slots, and that nobody is likely to use."""
    number = 0
    while key_slot(b"starling:probe:%d" % number) not in slots:
        number += 1
    return f"starling:probe:{number}"

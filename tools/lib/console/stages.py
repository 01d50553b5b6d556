"""What a backup or restore shows: progress, as a bar on a terminal or lines in a log, and lists of keys."""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass, field
from threading import Event, Thread

from rich.console import Console
from rich.filesize import decimal
from rich.progress import BarColumn, Progress, TextColumn

from starling.protocol.rdb.errors import quote_key
from starling.tools.lib.console.units import counted

_LINE_EVERY_S = 2.0
_BAR_EVERY_S = 0.25
_EXAMPLES_MAX = 5


@dataclass
class Findings:
    """The number of keys that have some problem, and descriptions of the first few."""

    count: int = 0
    examples: list[str] = field(default_factory=list)

    def add(self, database: int, key: bytes, detail: str = "") -> None:
        self.count += 1
        if len(self.examples) < _EXAMPLES_MAX:
            where = f" in database {database}" if database else ""
            self.examples.append(f"{quote_key(key)}{where}{f' ({detail})' if detail else ''}")

    def __str__(self) -> str:
        more = self.count - len(self.examples)
        return ", ".join(self.examples) + (f" and {more:,} more" if more else "")


class Stage:
    """A context manager that shows how far a stage has come, from a thread of its own.

    The stage's code adds to `keys`, and either keeps `bytes` current or sets `done_bytes` to a function that
    returns them. `total_bytes` is None if the size is not known in advance, as for a diskless snapshot.
    `detail` returns more text to show.
    """

    def __init__(self, console: Console, name: str, total_bytes: int | None = None) -> None:
        self.keys = self.bytes = 0
        self.done_bytes: Callable[[], int] = lambda: self.bytes
        self.detail: Callable[[], str] = str
        self._console = console
        self._name = name
        self._total_bytes = total_bytes
        self._started_s = time.monotonic()
        self._is_over = Event()
        self._thread = Thread(target=self._show_bar if console.is_terminal else self._show_lines, daemon=True)

    def __enter__(self) -> Stage:
        self._thread.start()
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self._is_over.set()
        self._thread.join()
        if kind is None:
            self._print(self._total_bytes or self.done_bytes())

    def _show_lines(self) -> None:
        while not self._is_over.wait(_LINE_EVERY_S):
            self._print(self.done_bytes())

    def _show_bar(self) -> None:
        columns = (TextColumn(self._name), BarColumn(), TextColumn("{task.description}"))
        with Progress(*columns, console=self._console, transient=True, auto_refresh=False) as bar:
            task = bar.add_task("", total=self._total_bytes)
            while not self._is_over.wait(_BAR_EVERY_S):
                done = self.done_bytes()
                bar.update(task, completed=done, description=self._text(done), refresh=True)

    def _text(self, done_bytes: int) -> str:
        parts = [f"{done_bytes / self._total_bytes:.0%}" if self._total_bytes else decimal(done_bytes)]
        if self.keys or self.detail is not str:
            parts = parts if self._total_bytes or done_bytes else []
        if self.keys:
            parts.append(counted(self.keys, "key"))
        spent_s = time.monotonic() - self._started_s
        parts.append(f"{spent_s:.1f} s")
        if self._total_bytes and 0 < done_bytes < self._total_bytes:
            parts.append(f"about {spent_s * (self._total_bytes / done_bytes - 1):.0f} s left")
        return ", ".join(filter(None, [*parts, self.detail()]))

    def _print(self, done_bytes: int) -> None:
        self._console.print(f"{self._name}: {self._text(done_bytes)}", markup=False)

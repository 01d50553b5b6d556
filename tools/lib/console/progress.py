"""Shows the progress of a slot migration or data check: a bar on a terminal, and otherwise periodic lines."""

from __future__ import annotations

import time
from typing import Protocol, Self

from rich.console import Console
from rich.progress import BarColumn, Progress, TextColumn
from rich.table import Column

from starling.tools.lib.console.units import show_bytes

_LINE_EVERY_S = 2.0


class MoveProgress(Protocol):
    """Receives the progress of a slot migration."""

    def add(self, *, keys: int = 0, slots: int = 0, size: int | None = None) -> None:
        """Advances the progress by this many keys, slots and bytes. Only atomic migrations give `size`;
        otherwise the keys count as of average size. Negative numbers take back the progress of an atomic
        migration that failed.
        """

    def expect(self, size: int) -> None:
        """Corrects the estimated total by this many bytes."""


class SilentProgress:
    """Shows nothing."""

    def add(self, *, keys: int = 0, slots: int = 0, size: int | None = None) -> None:
        del keys, slots, size

    def expect(self, size: int) -> None:
        del size


class _Totals:
    """Counts what has moved, and derives the rates and the time left."""

    def __init__(self, *, keys: int, slots: int, size: int) -> None:
        self._all_keys, self._all_slots, self._all_bytes = keys, slots, float(size)
        self._key_bytes = size / keys if keys else 0.0
        self._keys = self._slots = 0
        self._bytes = 0.0
        self._is_atomic = False
        self._started_s = time.monotonic()

    def add(self, *, keys: int = 0, slots: int = 0, size: int | None = None) -> None:
        self._keys += keys
        self._slots += slots
        self._bytes += keys * self._key_bytes if size is None else size
        self._is_atomic = size is not None

    def expect(self, size: int) -> None:
        self._all_bytes += size

    def _share(self) -> float:
        """Returns how much of the work is done, from 0 to 1. Key by key, a slot takes about as long as a key.
        In an atomic migration only the data takes time.
        """
        if self._slots >= self._all_slots:
            return 1.0
        data = min(self._bytes / self._all_bytes, 1.0) if self._all_bytes > 0 else 1.0
        if self._is_atomic and self._all_bytes > 0:
            return data
        return (data * self._all_keys + self._slots) / (self._all_keys + self._all_slots)

    def _text(self) -> str:
        elapsed_s, share = max(time.monotonic() - self._started_s, 0.001), self._share()
        size = f"{show_bytes(self._bytes)} of {show_bytes(max(self._all_bytes, self._bytes))}"
        size = f"{size}, {show_bytes(self._bytes / elapsed_s)}/s, " if self._all_bytes > 0 else ""
        left = f"{elapsed_s * (1 - share) / share:.0f}" if share > 0 else "?"
        return (
            f"{self._slots}/{self._all_slots} slots, {self._keys}/{self._all_keys} keys, "
            f"{self._keys / elapsed_s:.0f} keys/s, {size}{left} s left"
        )


def _bar(console: Console, *, transient: bool = False) -> Progress:
    text = TextColumn("{task.description}", table_column=Column(no_wrap=False))
    return Progress(BarColumn(bar_width=20), text, console=console, transient=transient)


class BarProgress(_Totals):
    """A progress bar with the moved slots, keys and bytes, the rates and the remaining time."""

    def __init__(self, console: Console, *, keys: int, slots: int, size: int = 0) -> None:
        super().__init__(keys=keys, slots=slots, size=size)
        self._progress = _bar(console)
        self._task = self._progress.add_task(self._text(), total=1.0)

    def __enter__(self) -> Self:
        self._started_s = time.monotonic()
        self._progress.start()
        return self

    def __exit__(self, *_error: object) -> None:
        self._progress.stop()

    def add(self, *, keys: int = 0, slots: int = 0, size: int | None = None) -> None:
        super().add(keys=keys, slots=slots, size=size)
        self._progress.update(self._task, completed=self._share(), description=self._text())


class LineProgress(_Totals):
    """Prints the same figures as BarProgress every two seconds and at the end, for non-terminal output."""

    def __init__(self, console: Console, *, keys: int, slots: int, size: int = 0) -> None:
        super().__init__(keys=keys, slots=slots, size=size)
        self._console = console
        self._shown_s = self._started_s

    def __enter__(self) -> Self:
        self._started_s = self._shown_s = time.monotonic()
        return self

    def __exit__(self, *_error: object) -> None:
        self._show()

    def add(self, *, keys: int = 0, slots: int = 0, size: int | None = None) -> None:
        super().add(keys=keys, slots=slots, size=size)
        if time.monotonic() - self._shown_s >= _LINE_EVERY_S:
            self._show()

    def _show(self) -> None:
        self._shown_s = time.monotonic()
        self._console.print(f"moved {self._text()}")


class KeyProgress:
    """Shows how many keys have been read, the rate and the remaining time. The bar disappears at the end."""

    def __init__(self, console: Console, title: str) -> None:
        self._console = console
        self._title = title
        self._progress = _bar(console, transient=True)
        self._task = self._progress.add_task(title, total=1.0)
        self._started_s = self._shown_s = time.monotonic()

    def __enter__(self) -> Self:
        if self._console.is_terminal:
            self._progress.start()
        return self

    def __exit__(self, *_error: object) -> None:
        if self._console.is_terminal:
            self._progress.stop()

    def update(self, keys: int, all_keys: int) -> None:
        now_s, keys = time.monotonic(), min(keys, all_keys)
        rate = keys / max(now_s - self._started_s, 0.001)
        left = f"{(all_keys - keys) / rate:.0f}" if rate else "?"
        text = f"{self._title}: {keys}/{all_keys} keys, {rate:.0f} keys/s, {left} s left"
        self._progress.update(self._task, completed=keys / max(all_keys, 1), description=text)
        if not self._console.is_terminal and now_s - self._shown_s >= _LINE_EVERY_S:
            self._shown_s = now_s
            self._console.print(text)


def progress(console: Console, *, keys: int, slots: int, size: int = 0) -> BarProgress | LineProgress:
    """Returns a progress bar if the console is a terminal, and line-by-line progress otherwise. `size` is
    the estimated number of bytes to move.
    """
    kind = BarProgress if console.is_terminal else LineProgress
    return kind(console, keys=keys, slots=slots, size=size)

"""Shows the progress of a slot migration or data check: a bar on a terminal, and otherwise periodic lines."""

from __future__ import annotations

import time
from typing import Self

from rich.console import Console
from rich.progress import BarColumn, Progress, TextColumn
from rich.table import Column

from starling.tools.lib.console.units import counted, show_bytes

_LINE_EVERY_S = 2.0


class MoveProgress:
    """Receives the progress of a slot migration."""

    def add(self, *, keys: int = 0, slots: int = 0, size: int | None = None) -> None:
        """Advances the progress by this many keys, slots and bytes. Only atomic migrations give `size`;
        otherwise the keys count as of average size. Negative numbers take back the progress of an atomic
        migration that failed.
        """

    def expect(self, size: int) -> None:
        """Corrects the estimated total by this many bytes."""


class SilentProgress(MoveProgress):
    """Shows nothing."""


class _Display:
    """A bar during the `with` block if the console is a terminal, and otherwise a line every two seconds."""

    def __init__(self, console: Console, text: str, *, transient: bool = False) -> None:
        self._console = console
        column = TextColumn("{task.description}", table_column=Column(no_wrap=False))
        self._bar = Progress(BarColumn(bar_width=20), column, console=console, transient=transient)
        self._task = self._bar.add_task(text, total=1.0)
        self._shown_s = time.monotonic()

    def __enter__(self) -> Self:
        if self._console.is_terminal:
            self._bar.start()
        return self

    def __exit__(self, *_error: object) -> None:
        if self._console.is_terminal:
            self._bar.stop()

    def _show(self, share: float, text: str, line_prefix: str = "") -> None:
        if self._console.is_terminal:
            self._bar.update(self._task, completed=share, description=text)
        elif time.monotonic() - self._shown_s >= _LINE_EVERY_S:
            self._shown_s = time.monotonic()
            self._console.print(line_prefix + text)


class ShownProgress(_Display, MoveProgress):
    """Shows the moved slots, keys and bytes, the rates and the time left. `size` is the estimated number of
    bytes to move.
    """

    def __init__(self, console: Console, *, keys: int, slots: int, size: int = 0) -> None:
        self._all_keys, self._all_slots, self._all_bytes = keys, slots, float(size)
        self._key_bytes = size / keys if keys else 0.0
        self._keys = self._slots = 0
        self._bytes = 0.0
        self._is_atomic = False
        self._started_s = time.monotonic()
        super().__init__(console, self._text())

    def __exit__(self, *_error: object) -> None:
        super().__exit__()
        if not self._console.is_terminal:
            self._console.print(f"moved {self._text()}")

    def add(self, *, keys: int = 0, slots: int = 0, size: int | None = None) -> None:
        self._keys += keys
        self._slots += slots
        self._bytes += keys * self._key_bytes if size is None else size
        self._is_atomic = size is not None
        self._show(self._share(), self._text(), "moved ")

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


class RepairProgress(_Display, MoveProgress):
    """Shows the slots that `starling fix` has given to a node. Nobody has counted their keys beforehand."""

    def __init__(self, console: Console, slots: int) -> None:
        self._all_slots, self._keys, self._slots = slots, 0, 0
        super().__init__(console, self._text())

    def __exit__(self, *_error: object) -> None:
        super().__exit__()
        if not self._console.is_terminal and (self._slots or self._keys):
            self._console.print(self._text())

    def add(self, *, keys: int = 0, slots: int = 0, size: int | None = None) -> None:
        del size
        self._keys += keys
        self._slots += slots
        self._show(self._slots / max(self._all_slots, self._slots, 1), self._text())

    def _text(self) -> str:
        moved = f", moved {counted(self._keys, 'key')}" if self._keys else ""
        return f"assigned {counted(self._slots, 'slot')}{moved}"


class KeyProgress(_Display):
    """Shows how many keys have been read, the rate and the remaining time. The bar disappears at the end."""

    def __init__(self, console: Console, title: str) -> None:
        super().__init__(console, title, transient=True)
        self._title = title
        self._started_s = time.monotonic()

    def update(self, keys: int, all_keys: int) -> None:
        keys = min(keys, all_keys)
        rate = keys / max(time.monotonic() - self._started_s, 0.001)
        left = f"{(all_keys - keys) / rate:.0f}" if rate else "?"
        text = f"{self._title}: {keys}/{all_keys} keys, {rate:.0f} keys/s, {left} s left"
        self._show(keys / max(all_keys, 1), text)

"""How soon the system ends this process, or a child of it, when memory runs out (oom-score-adj).

Source: proc_pid_oom_score_adj(5)
"""

from __future__ import annotations

from pathlib import Path

SCORE_MAX = 1000


class OomScore:
    """What the process had before is kept, and comes back with restore()."""

    def __init__(self, path: Path = Path("/proc/self/oom_score_adj")) -> None:
        self._path = path
        self._before: int | None = None
        self._childs = 0

    def set(self, own: int, children: int, *, is_relative: bool) -> None:
        """Sets ours, and that of the children to come; `is_relative` to what we had before. Raises
        OSError."""
        if self._before is None:
            self._before = int(self._path.read_text())
        start = self._before if is_relative else 0
        self._childs = start + children
        self._write(start + own)

    def restore(self) -> None:
        """Raises OSError."""
        if self._before is not None:
            self._write(self._before)
            self._before = None

    def enter_child(self) -> None:
        """This process is a child now. Raises OSError."""
        if self._before is not None:
            self._write(self._childs)

    def _write(self, score: int) -> None:
        self._path.write_text(f"{max(-SCORE_MAX, min(score, SCORE_MAX))}\n")

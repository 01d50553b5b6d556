from __future__ import annotations

from pathlib import Path

from starling.tools.sim.cores.measure import Case, Outcome
from starling.tools.sim.cores.plot import save

OUTCOMES = [
    Outcome(Case(nodes=3, seed=seed), {"last_ms": 5.0 + seed}, [1.0, 5.0 + seed], {"ping": 300}, {"ping": 3})
    for seed in range(3)
]


def test_a_plot_is_a_png(tmp_path: Path) -> None:
    path = tmp_path / "one.png"
    for outcomes in (OUTCOMES, [Outcome(Case(), {}, [], {"ping": 5}, {"ping": 1})]):
        save(path, "ours", outcomes)
        assert path.read_bytes().startswith(b"\x89PNG\r\n\x1a\n")

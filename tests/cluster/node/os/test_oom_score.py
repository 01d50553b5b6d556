from __future__ import annotations

from pathlib import Path

from starling.cluster.node.os.oom_score import OomScore


def test_the_score_is_set_clamped_and_restored(tmp_path: Path) -> None:
    path = tmp_path / "oom_score_adj"
    path.write_text("100\n")
    score = OomScore(path)
    score.restore()
    score.enter_child()
    assert path.read_text() == "100\n"
    score.set(50, 800, is_relative=True)
    assert path.read_text() == "150\n"
    score.set(50, 950, is_relative=True)
    score.enter_child()
    assert path.read_text() == "1000\n"
    score.set(-50, 0, is_relative=False)
    assert path.read_text() == "-50\n"
    score.restore()
    assert path.read_text() == "100\n"

from __future__ import annotations

from pathlib import Path

from starling.tools.bench.plot import halves, lines_of, save

NOTHING = ("", "", "", "", "", "")
TABLE = {
    "Requests": [
        ("**Requests**", *NOTHING),
        ("SET", "", "", "1.10", "", "", "0.40"),
        ("SET, pipeline 16", "", "", "0.90", "", "", ""),
        ("remaining rows skipped", *NOTHING),
    ],
    "Start": [("**Start**", *NOTHING), ("until a node listens", "", "", "0.05", "", "", "")],
}


def test_one_plot_line_holds_all_ratios_of_a_command() -> None:
    assert lines_of(TABLE["Requests"]) == {
        "SET": {"Starling": 1.1, "pure Python": 0.4, "Starling, pipeline 16": 0.9}
    }


def test_each_section_is_in_one_of_two_columns() -> None:
    left, right = halves(TABLE)
    assert (list(left), list(right)) == (["Requests"], ["Start"])


def test_the_same_table_gives_the_same_svg(tmp_path: Path) -> None:
    for name in ("one.svg", "two.svg"):
        save(tmp_path / name, TABLE)
    text = (tmp_path / "one.svg").read_text()
    assert text == (tmp_path / "two.svg").read_text()
    for label in ("until a node listens", "Starling, pipeline 16", "pure Python"):
        assert label in text


def test_table_without_results_can_be_drawn(tmp_path: Path) -> None:
    save(tmp_path / "none.svg", {"Start": [("**Start**", *NOTHING)]})

from __future__ import annotations

from hypothesis import example, given
from hypothesis import strategies as st

from starling.tools.bench.harness.results import Reading, Row
from starling.tools.bench.harness.servers import PURE_PYTHON, REFERENCE, STARLING
from starling.tools.bench.reports.table import cells, columns, line


def row(title: str, ours: float, theirs: float, unit: str = "/s") -> Row:
    readings = {STARLING.name: Reading(title, ours, unit, 1.0), REFERENCE: Reading(title, theirs, unit, 0.5)}
    return Row(title, unit, [readings])


def test_row_is_formatted() -> None:
    found = cells(row("SET", 54_321.9, 50_000))
    assert found == ("SET", "54,322/s", "50,000/s", "1.09", "0.50", "", "")
    assert cells(row("start", 0.4567, 12.34, " s"))[1:4] == ("0.457 s", "12.3 s", "26.91")
    assert line(found).split() == ["SET", "54,322/s", "50,000/s", "1.09", "0.50"]
    headings = line(columns([REFERENCE], has_pure_python=False))
    assert headings.index(REFERENCE) + len(REFERENCE) == line(found).index("50,000/s") + len("50,000/s")


@given(
    st.lists(st.tuples(*[st.floats(0.001, 2e6)] * 3), min_size=1, max_size=6), st.sampled_from(["/s", " ms"])
)
@example([(80.0, 40.0, 8.0), (10.0, 1.0, 9.0), (6.0, 6.0, 1.0)], "/s")
def test_each_ratio_is_the_quotient_of_the_printed_figures(
    rounds: list[tuple[float, float, float]], unit: str
) -> None:
    names = (STARLING.name, REFERENCE, PURE_PYTHON.name)
    readings = [
        {name: Reading("SET", value, unit) for name, value in zip(names, values, strict=True)}
        for values in rounds
    ]
    _, *figures, ratio, _, pure_figure, pure_ratio = cells(Row("SET", unit, readings))
    ours, theirs, pure = (float(text.removesuffix(unit).replace(",", "")) for text in (*figures, pure_figure))
    for value, printed in ((ours, ratio), (pure, pure_ratio)):
        assert printed == f"{value / theirs if unit == '/s' else theirs / value:.2f}"

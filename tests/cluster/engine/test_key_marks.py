"""Tests for the table of recently written keys, in whichever build is running."""

from hypothesis import given
from hypothesis import strategies as st

from starling.cluster.engine.key_marks import KeyMarks


@given(st.lists(st.none() | st.tuples(st.integers(0, 3000), st.integers(0, 1500)), max_size=8))
def test_each_key_has_the_mark_of_its_last_write_until_the_table_is_cleared(batches):
    marks, expected = KeyMarks(), {}
    for number, batch in enumerate(batches):
        if batch is None:
            marks.clear()
            expected.clear()
            continue
        mark = [number]
        for key in range(batch[0], sum(batch)):
            marks.put(b"%d" % key, mark)
            expected[key] = [number]
    assert [marks.get(b"%d" % key) for key in range(4500)] == [*map(expected.get, range(4500))]
    assert marks.count >= len(expected)
    assert bool(marks.count) == bool(marks.size_bytes()) == bool(expected)

"""Tests for the expressions of APPLY and FILTER. tests/parity/test_aggregate.py covers ordinary ones."""

from random import Random

import pytest

from starling.cluster.search.aggregation.expressions import MAX_NESTING, Parser
from starling.cluster.search.aggregation.functions import FUNCTIONS
from starling.cluster.search.aggregation.values import Items, items_of
from starling.cluster.search.budget import Budget, QueryMemory
from starling.cluster.spec.errors import CommandError

ROW = {b"n": 3.0, b"a-b": b"x", b"list": items_of([b"a", 1.0]), b"big": b"a" * 2**20}


def evaluate(text: str):
    steps = Parser(text.encode("latin-1"), Budget(QueryMemory(lambda: 0))).parse()
    try:
        while True:
            next(steps)
    except StopIteration as end:
        return end.value(ROW)


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("@n-1", 2),
        ("-@n", -3),
        (".5 + 1e+2", 100.5),
        ("2 * 3 ^ 2", 18),
        ("2 ^ 3 ^ 2", 512),
        ("-@n ^ 2 + 2 ^ -1 * 4", -7),
        ("1 || 0 && 0", 1),
        ("0 && 1 || 1 && !0 || 0 && 0", 1),
        ("0.1 + 0.2 == 0.3 && 19.99 * 3 == 59.97 && 1.1 / 0.1 == 11 && 1 - 0.9 == 0.1", 1),
        ("to_str(12345678901.67 * 2)", b"24691357803.34"),
        ("0/0 == 1", 0),
        (r"@a\-b", b"x"),
        (r"'it\'s'", b"it's"),
        ("exists(@none) && @none > 1", 0),
        ("case(exists(@none), @none, 7)", 7),
        ("timefmt(86400, '%s %Z %%s')", b"86400 GMT %s"),
        ("parsetime('1970-01-02 and more', '%F')", 86400),
        ("parsetime('Jan 2 and more', '%b %e') - parsetime('1900', '%Y')", 86400),
        ("parsetime('1970-01-01 02:00 +0100', '%F %R %z')", 3600),
        ("year(1e13)", None),
        pytest.param("+".join("1" * 5000), 5000, id="long"),
        pytest.param("0 || 1 == 0 + 1 * abs(" * MAX_NESTING + "1" + ")" * MAX_NESTING, 1, id="deep"),
    ],
)
def test_values(text, value):
    assert evaluate(text) == value


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("", "Syntax error at offset 0"),
        ("1 #", "Syntax error at offset 2 near '#'"),
        ("'open", "Syntax error"),
        ("abs(1, 2)", "Invalid arguments"),
        ("strlen(1)", "Expected string"),
        ("'a' < 1", "Error converting string 'a'"),
        ("(" * 40, "nested"),
        ("!-" * 20, "nested"),
        ("abs(" * 40, "nested"),
        ("format('%s%s', @big, @big)", "returns at most"),
        ("split(@big, 'a')", "returns at most"),
        ("timefmt(1, @big)", "time format"),
        ("contains(@big, substr(@big, 0, 9999))", "may process"),
        ("upper(" * 20 + "@big" + ")" * 20, "may process"),
    ],
)
def test_errors_and_limits(text, error):
    with pytest.raises(CommandError, match=error):
        evaluate(text)


def test_random_text_gives_a_value_or_an_error():
    rng = Random(1)
    operands = [
        "0",
        "-1",
        ".5",
        "1e308",
        "-inf",
        "0/0",
        "3e11",
        "NULL",
        "@n",
        "@list",
        "@none",
        "''",
        "'inf,1'",
        "'1,2'",
        "'%s'",
        "'%Y%Y'",
        "'%E%\x00'",
        "'%c('",
        "'ÿ'",
    ]
    operators = ["+", "-", "*", "/", "%", "^", "<", ">=", "==", "!=", "&&", "||"]
    names = [name.decode() for name in FUNCTIONS] + ["exists", "case", "", "!", "-"]

    def expression(depth):
        if not depth or rng.random() < 0.3:
            return rng.choice(operands)
        parts = [expression(depth - 1) for _ in range(rng.choice((1, 1, 2, 2, 3, 4)))]
        return rng.choice((rng.choice(operators).join(parts), f"{rng.choice(names)}({','.join(parts)})"))

    values = 0
    for _ in range(4000):
        text = expression(rng.randint(1, 2))
        while rng.random() < 0.3:
            at = rng.randint(0, len(text))
            text = text[:at] + rng.choice("()'\"\\@,.e \0\n\xe9") + text[at + rng.randrange(3) :]
        try:
            assert isinstance(evaluate(text), float | bytes | Items | None), text
        except CommandError:
            continue
        values += 1
    assert values > 1000

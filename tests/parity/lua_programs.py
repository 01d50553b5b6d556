"""Generates random Lua programs, both as scripts and as functions.

script_grammar.txt holds the grammar. Each rule is a list of alternative lines, in which <name> refers to
another rule. Beyond DEPTH_MAX, the generator always takes a rule's first line.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Callable
from pathlib import Path
from random import Random

from starling.protocol.rdb.functions import dump_functions
from tests.parity import draws as st
from tests.parity.compare import Command, joined, some
from tests.parity.drive import Family
from tests.parity.lua_expressions import number, quoted, text
from tests.parity.replies import same
from tests.support.frames import Frame

DEPTH_MAX = 9
KEPT_SCRIPTS = 20
KEYS = [b"a", b"b", b"{a}\0\r\n", b"n", b"l", b"h", b"s", b"z", b"g", b"t", b"p"]

Part = list[list[str]]
"""One rule of the grammar for random Lua programs, as a list of alternatives. In each alternative, even items
are literal text and odd items name other rules.
"""


def grammar() -> dict[str, Part]:
    """Parses script_grammar.txt, the grammar for random Lua programs, and returns its rules by name."""
    parts = re.split("^== ", Path(__file__).with_name("script_grammar.txt").read_text(), flags=re.MULTILINE)
    lines = [part.splitlines() for part in parts[1:]]
    return {name: [re.split("<([a-z ]+)>", line) for line in choices if line] for name, *choices in lines}


Made = dict[str, Callable[[Random], str]]
"""The rules that a function generates instead of the grammar."""

PARTS = grammar()
MADE: Made = {
    "number": lambda random: f"({number(random)})",
    "fraction": lambda random: random.choice(("0.1", "0.3", "1.1", "19.99")),
    "text": lambda random: quoted(text(random)),
    "gap": lambda random: random.choice(" \n"),
    "newline": lambda _: "\n",
}


def program(name: str, made: Made) -> st.Draws[bytes]:
    """Returns a generator of random Lua code that expands the named rule of script_grammar.txt."""

    def written(random: Random, name: str, depth: int) -> str:
        if name in made:
            return made[name](random)
        choices = PARTS[name]
        line = choices[0] if depth > DEPTH_MAX else choices[int(random.random() * len(choices))]
        return "".join(
            [written(random, piece, depth + 1) if at % 2 else piece for at, piece in enumerate(line)]
        )

    return st.Draws(lambda random: written(random, name, 0).encode())


call_args = st.one_of(
    *[some(b"2", b"a", b"b", b"c", b"17")] * 20,
    some(b"1", st.sampled_from(KEYS), st.binary(max_size=4)),
    some(b"0"),
    some(st.sampled_from([b"0", b"2", b"3", b"-1", b"x"]), st.sampled_from(KEYS), b"1.5"),
)


def called(names: list[bytes], what: st.Draws[bytes]) -> st.Draws[Command]:
    """Generates a call of a script or function, with keys and arguments."""
    return joined(some(st.sampled_from(names), what), call_args.map(lambda each: [each]))


STATE = ["INFO errorstats"]
NO_FUNCTIONS = (b"FUNCTION", b"RESTORE", dump_functions([]), b"FLUSH")
"""Stands for FUNCTION FLUSH, which crashes Redis 7.4.7 after some of these libraries."""


def same_functions(command: Command, ours: Frame, theirs: Frame) -> bool:
    """Returns whether two replies match. Any two "Function ... already exists" errors match, because the
    function that Redis names depends on hash table order.
    """
    pattern = re.compile(rb"ERR Function \w+ already exists")
    return same(command, ours, theirs) or all(pattern.fullmatch(each.text) for each in (ours, theirs))


def scripts(made: Made) -> Family:
    kept = [program("script", made).draw(Random(number)) for number in range(KEPT_SCRIPTS)]
    sha = st.sampled_from(kept).map(lambda script: hashlib.sha1(script).hexdigest().encode())
    mix = st.one_of(
        *[called([b"EVAL", b"EVAL", b"EVAL", b"EVAL_RO"], program("script", made))] * 9,
        called([b"EVALSHA", b"EVALSHA", b"EVALSHA_RO"], sha),
        some(b"SCRIPT", b"LOAD", st.sampled_from(kept)),
    )
    loaded = st.just([(b"SCRIPT", b"FLUSH"), *((b"SCRIPT", b"LOAD", script) for script in kept)])
    return Family("eval eval_ro evalsha evalsha_ro script|load", (mix,), KEYS, options=loaded, state=STATE)


def functions(made: Made) -> Family:
    library = program("library", made)
    mix = st.one_of(
        *[some(b"FUNCTION", b"LOAD", b"REPLACE", library)] * 3,
        some(b"FUNCTION", b"LOAD", program("odd library", made)),
        *[called([b"FCALL"], st.sampled_from([b"f", b"g", b"h"]))] * 8,
        called([b"FCALL_RO"], st.sampled_from([b"f", b"h", b"h", b"h"])),
        some(b"FUNCTION", b"DELETE", st.sampled_from([b"one", b"two", b"two", b"three"])),
        some(b"FUNCTION", b"LIST"),
    )
    return Family(
        "fcall fcall_ro function|delete function|list function|load",
        mixes=(mix,),
        keys=KEYS,
        options=library.map(lambda code: [NO_FUNCTIONS, (b"FUNCTION", b"LOAD", code)]),
        state=STATE,
        same=same_functions,
    )


SCRIPTS = scripts(MADE)

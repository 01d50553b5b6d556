"""JSON documents: their storage, their parser and paths. See docs/internals/json.md.

path.py parses a path into steps, and selection.py applies each step to all matches of the one before. A Match
refers to its parent, so a write stores the new value upward from there. If matches can overlap, a write looks
each of them up again before it changes it.
"""

from starling.protocol.value_types import KnownType, announce

_EVENTS = b"""set mset merge del clear numincrby nummultby numpowby toggle strappend
    arrappend arrinsert arrpop arrtrim"""

announce(
    KnownType(
        name=b"ReJSON-RL",
        source=f"{__name__}.value_type",
        category="json",
        command="JSON.GET",
        events=[b"json." + name for name in _EVENTS.split()],
    )
)

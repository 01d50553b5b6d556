"""JSON documents: their storage, their parser and paths. See docs/internals/json.md.

path.py parses a path into steps, and selection.py applies each step to all matches of the one before. A Match
refers to its parent, so a write stores the new value upward from there. If matches can overlap, a write looks
each of them up again before it changes it.
"""

"""Checks the answers of `starling status` against what a simulated cluster then does.

- `changes` has the faults and admin operations, most of which are never undone.
- `writers` finds out whether every slot takes writes, and whether any write is lost.
- `questions` runs the tool.
- `run` runs one seed.
"""

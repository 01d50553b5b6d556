"""The cluster state machine. It does no I/O, and `Core` (core.py) is its only entry point.

data/ has the types, state/ the parts of the state, and the other packages the protocols. See
docs/internals/architecture.md.
"""

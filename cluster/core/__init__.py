"""The cluster state machine. It does no I/O, and `Core` (core.py) is its only entry point.

data/ has the types, state/ the parts of the state, and the other packages the protocols. See
docs/internals/architecture.md.

Rules for changing it:

- Handling one input must not scan all members, because there can be thousands.
- Replace the member list instead of mutating it, because components detect a change by its identity.
- Read a member with `peers.peek(id)`, because `peers[id]` copies the `Peer` that simulated nodes share.
- Drop FAIL flags from `nodes.conf` at startup, because they lack the voters' proof. Its slot claims have no
  version, so their content must break ties.
- Save a replica's primary only if that node is known, or the next startup rejects the file.
- Forget a returning member's unanswered probes, or it is suspected again at once.
"""

"""Checks the answers of `starling status` against what a simulated cluster then does.

- `changes` has the faults and admin operations, most of which are never undone.
- `writers` finds out whether every slot takes writes, and whether any write is lost.
- `questions` runs the tool.
- `run` runs one seed.

The tool reaches both sides of a partition. These rules must hold:

- `status --check` runs when nothing has changed for two node timeouts. If it reports no problem that needs an
  operator, all shards must take writes for 1.5 s in a row within 20 s.
- `status --can-stop` is asked about random nodes, from 10 ms after a fault. After a yes, the node gets
  SIGTERM and stays down. All shards must take writes as above, and their primaries must have every
  acknowledged write that was not lost before.

The nodes need time to notice a network, disk or memory fault. A wrong yes within two node timeouts of one is
counted, but does not fail the seed. The tool must notice a killed, suspended or wiped node at once.
"""

"""Deterministic simulators behind `starling sim`. See docs/internals/simulator.md.

- `cores` runs only the cluster state machine of each node, and scales to thousands of nodes.
- `nodes` runs whole nodes on a simulated clock, network and disk.
- `history` uses `nodes` to search for lost writes and linearizability violations.
- `growth` runs histories of a cluster that grows from one shard and shrinks again.
- `pairs` runs histories of sick nodes twice, with cluster-sick-failover on and off.
- `verdicts` compares what `starling status` says during lasting faults with what then happens.
"""

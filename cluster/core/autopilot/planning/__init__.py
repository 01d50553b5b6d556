"""The planner: a pure function from a Snapshot to the next step. planner.py lists its rules."""

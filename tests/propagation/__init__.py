"""A property test: after any commands, every copy of the data equals the primary's.

Correct copies may differ in encodings, access times, the sign of a zero score, a consumer's seen and active
times, and a HyperLogLog's cached count (or all its bytes, if the nodes differ in `hll-sparse-max-bytes`).

To replay a seed on the compiled build, set PYTHONHASHSEED in both runs.
"""

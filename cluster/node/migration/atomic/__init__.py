"""The data path of atomic slot migration.

If the source saves later writes while the target saves the keys, it asks again, up to three times in all. It
does not wait for a replica that is silent for 2 s, and a node without the `SAVED_IMPORTS` capability neither
waits nor is waited for.

The target's save records the migration as `importing`. A target that restarts from it keeps the keys if
`nodes.conf` says that it owns the slots.
"""

"""The data path of atomic slot migration.

If the source saves later writes while the target saves the keys, it asks again, up to three times in all. It
does not wait for a replica that is silent for 2 s.

The target's save records the migration as `importing`. A target that restarts from it keeps the keys if
`nodes.conf` says that it owns the slots.

Apart from the writes that are buffered during the snapshot, at most 4 MB are unapplied and 16 MB unreplicated
at a time. In a self-managing cluster, a target without slots deletes its function libraries before it gets
the source's, because clients have not kept them up to date.
"""

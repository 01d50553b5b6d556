"""One process for each node id, although people copy directories: snapshots, restore drills and clones."""

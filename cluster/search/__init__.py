"""Search indexes and their queries, without I/O. See docs/internals/search.md."""

"""RDB and AOF persistence: loading, saving, appending and rewriting."""

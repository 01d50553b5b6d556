"""The value types (strings, hashes, lists, sets, sorted sets, streams) and their data structures."""

"""The node process. This is the only layer that uses sockets, files, the clock, entropy or fork()."""

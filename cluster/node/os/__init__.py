"""A node's real I/O (sockets, files, timers and fork), built on uvloop. It implements the `World` interface,
which the simulator replaces in tests.
"""

"""A node's real I/O (sockets, files, timers and fork), built on asyncio. It implements the `World` interface,
which the simulator replaces in tests.

On macOS, system frameworks and kqueues do not survive fork(). So children neither poll nor set a title, and a
daemon forks before it creates its loop. send() may fail with ENOBUFS there, and refuses over 2 GB: a stream
is retried in smaller parts, and a datagram dropped.
"""

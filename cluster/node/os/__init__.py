"""A node's real I/O (sockets, files, timers and fork), built on asyncio. It implements the `World` interface,
which the simulator replaces in tests.

On macOS, system frameworks and kqueues do not survive fork(). So children neither poll nor set a title, and a
daemon forks before it creates its loop. send() may fail with ENOBUFS there, and refuses over 2 GB: a stream
is retried in smaller parts, and a datagram dropped.

These choices keep the request path cheap:

- Connections are served in batches while asyncio waits, so a request costs one poll. The transports of
  asyncio or uvloop would wake a client once per reply. On a quiet node, timers and datagrams need no
  iteration of asyncio's loop either.
- Requests that arrive while a batch of writes runs are added to that batch, for up to 0.3 ms. A batch never
  waits for more requests.
- A link holds a plain descriptor, because a socket object costs two more system calls. On Linux, sockets
  inherit their options from the listener, which saves five.
- TLS uses `ssl` directly, because asyncio's TLS transport reserves 256 kB per connection and encrypts a large
  reply at once. One TLS connection is accepted per loop iteration, because a handshake costs as much as a
  hundred requests.

The wall clock is read once per socket read, but each command is timed, so that SLOWLOG does not charge a slow
command's time to others in its pipeline.
"""

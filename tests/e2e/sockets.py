"""Opens a plain TCP connection to a port of a real node."""

import socket

HOST = "127.0.0.1"


def dial(port):
    return socket.create_connection((HOST, port), timeout=60)

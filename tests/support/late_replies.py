"""A stand-in for the connection of a session that has no socket."""

from starling.cluster.session.session import Connection


class LateReplies(Connection):
    """Appends the replies to requests that have waited to a list."""

    def __init__(self, replies):
        self._replies = replies

    def finish(self, reply):
        self._replies.append(reply)

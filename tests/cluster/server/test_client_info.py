from __future__ import annotations

from starling.cluster.server.client_info import describe
from tests.support.local import Local


def test_the_client_line_shows_the_sessions_state(local: Local) -> None:
    local.call("CLIENT", "SETNAME", "worker")
    local.call("MULTI")
    local.call("GET", "a")
    line = describe(local.session.context, local.session).decode()
    fields = dict(field.partition("=")[::2] for field in line.rstrip("\n").split(" "))
    assert fields["name"] == "worker"
    assert (fields["flags"], fields["multi"], fields["user"], fields["cmd"]) == ("x", "1", "default", "get")
    assert fields["redir"] == "-1"

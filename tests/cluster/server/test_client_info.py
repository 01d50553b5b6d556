from __future__ import annotations

from starling.cluster.server.client_info import describe
from tests.support.local import Local


def test_a_client_in_one_line() -> None:
    local = Local()
    local.call("CLIENT", "SETNAME", "worker")
    local.call("MULTI")
    local.call("GET", "a")
    line = describe(local.session.context, local.session).decode()
    told = dict(word.partition("=")[::2] for word in line.rstrip("\n").split(" "))
    assert told["name"] == "worker"
    assert (told["flags"], told["multi"], told["user"], told["cmd"]) == ("x", "1", "default", "get")
    assert told["redir"] == "-1"

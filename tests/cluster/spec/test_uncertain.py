"""Lists every error that can follow an applied write, and checks that no client resends after it."""

import ast
import re
from pathlib import Path

import pytest

import starling.cluster
from starling.cluster.spec.uncertain import ENDING_COMMANDS, Uncertain, ends_connection, invites_resend
from tests.support.local import Local

RESENT = {
    "go-redis": r"^(LOADING|READONLY|CLUSTERDOWN|TRYAGAIN|MASTERDOWN|NOREPLICAS|MOVED|ASK) "
    r"|-READONLY You can't|^ERR max number of clients reached",
    "Redisson": r"^(MOVED|ASK|TRYAGAIN|LOADING|CLUSTERDOWN|MASTERDOWN|BUSY|WAIT|READONLY|NOREPLICAS)",
    "Sidekiq": r"READONLY|NOREPLICAS|UNBLOCKED",
}
"""From go-redis's error.go, Redisson's CommandDecoder.java and Sidekiq's client.rb."""
CODES = "MOVED ASK TRYAGAIN CLUSTERDOWN MASTERDOWN LOADING BUSY WAIT READONLY NOREPLICAS UNBLOCKED MISCONF"
CAUSES = [
    *(f"{code} for a reason" for code in CODES.split()),
    "ERR max number of clients reached",
    "ERR Target instance replied with error: NOREPLICAS Not enough good replicas to write.",
    "EXECABORT Transaction discarded because of: MISCONF Errors writing to the AOF file",
    "ERR Error running script: -READONLY You can't write against a read only replica.",
    "UNCERTAIN ERR unknown key 'aREADONLYkey'",
]
ADMITS_A_CHANGE = re.compile(r"may (still (take effect|apply|be lost)|have been applied)|has run on", re.I)


@pytest.mark.parametrize("kind", Uncertain, ids=lambda kind: kind.name)
def test_no_client_resends_after_an_error_that_can_follow_an_applied_write(kind):
    for cause in CAUSES:
        error = kind.error(cause.encode())
        code, text = error.decode().split(" ", 1)
        assert code == "UNCERTAIN"
        assert [client for client, pattern in RESENT.items() if re.search(pattern, error.decode())] == []
        assert [each for each in (*CODES.split(), "ERR", "UNCERTAIN") if each in text] == []
        assert [each for each in Uncertain if each.matches(error)] == [kind]


def test_the_node_knows_which_errors_invite_a_resend():
    assert all(invites_resend(f"{code} for a reason".encode()) for code in CODES.split())
    assert not any(map(invites_resend, (b"BUSYGROUP exists", b"ERR syntax error", b"WRONGTYPE Operation")))


def literals(path):
    """Yields the strings of a module, except docstrings."""
    nodes = list(ast.walk(ast.parse(path.read_text())))
    docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
    for node in nodes:
        if isinstance(node, ast.Constant) and isinstance(node.value, str | bytes) and node not in docstrings:
            yield node.value if isinstance(node.value, str) else node.value.decode("latin-1")


@pytest.mark.slow
def test_no_such_error_is_written_outside_the_list():
    found = [
        f"{path.name}: {text}"
        for path in Path(starling.cluster.__file__).parent.rglob("*.py")
        if path.name != "uncertain.py"
        for text in literals(path)
        if "UNCERTAIN" in text or ADMITS_A_CHANGE.search(text)
    ]
    assert found == []


def test_exec_and_every_blocking_pop_end_the_connection():
    commands = Local().call("COMMAND")
    pops = {each[0].decode() for each in commands if {b"write", b"blocking"} <= set(each[2])}
    assert {"exec", *pops} == ENDING_COMMANDS
    assert ends_connection("xreadgroup", b"XREADGROUP GROUP g c Block 0 STREAMS s >".split())
    assert not ends_connection("xreadgroup", b"XREADGROUP GROUP g block STREAMS s >".split())

"""Creates ACL users from random rules on both servers, and compares their descriptions and permissions.

STARLING_PARITY_USERS sets the number of users, and STARLING_PARITY_SEED the first seed.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path
from random import Random

import pytest

from starling.cluster.commands.server.acl import acl_dryrun
from starling.cluster.session.acl import rules
from starling.cluster.session.acl.user import User
from starling.cluster.spec.errors import CommandError
from starling.protocol.resp.types import ErrorReply
from starling.protocol.resp.writer import encode
from tests.parity.corrections import with_old_denial
from tests.parity.replies import value
from tests.support.frames import Frame, parse_reply
from tests.support.local import NOW_MS, Local
from tests.support.oracle import Connection, Oracle

pytestmark = pytest.mark.parity

USERS = int(os.environ.get("STARLING_PARITY_USERS", "2000"))
FIRST_SEED = int(os.environ.get("STARLING_PARITY_SEED", "0"))
PARTS = 4
"""The random ACL users are divided among this many test cases, which can run in parallel."""
REQUESTS = 200


NAMES = ("ann", "bob", "cyd")
KEYS = ("a", "ab", "b1", "b2", "c", "{x}a", "")
PATTERNS = ("*", "a*", "b?", "[ab]*", "c", "{x}*", "\\a", "")
CHANNELS = ("news", "news.1", "talk", "n*")
HASH = "2c26b46b68ffc68ff99b453c1d30413413422d706483bfa0f98a5e886266e7ae"
REQUESTED = (Path(__file__).parent / "acl_requests.txt").read_text().splitlines()
"""Request templates, in which K stands for a key and C for a channel."""
COMMANDS = sorted(
    {arg for line in REQUESTED for arg in (line.split()[0].lower(), "|".join(line.lower().split()[:2]))}
)
"""The command names that random ACL rules use: each command in acl_requests.txt, both alone and as
"command|first-argument".
"""


SKIPPED = (b"BLPOP", b"AUTH", b"HELLO", b"QUIT", b"RESET", b"SELECT")
"""Commands that the ACL denial test does not send, because they block or change the connection's state."""
SHAPES = (
    *("~{p}", "%R~{p}", "%W~{p}", "%rw~{p}", "allkeys", "resetkeys", "&{p}", "allchannels", "resetchannels"),
    *("on", "off", "nopass", "resetpass", ">secret", ">other", "<secret", "#{h}", "!{h}", "reset"),
    *("+@all", "-@all", "allcommands", "nocommands", "sanitize-payload", "skip-sanitize-payload"),
    *("+{c}", "-{c}", "+@{g}", "-@{g}") * 5,
    *("(+{c} ~{p} &{p})", "(%R~{p} +@read)", "clearselectors", "+nosuch", "%~x", "#12", "what", "+{c}|"),
)


def rule(random: Random) -> str:
    """Returns a random ACL rule, which is usually valid."""
    pattern = random.choice(PATTERNS)
    command = random.choice(COMMANDS)
    shape = random.choice(SHAPES)
    category = random.choice(rules.CATEGORIES)
    return shape.format(p=pattern, c=command, g=category, h=HASH)


def request(random: Random) -> list[bytes]:
    """Returns a random request from acl_requests.txt, with random key and channel names filled in."""
    names = {"K": KEYS, "C": CHANNELS}
    args = random.choice(REQUESTED).split()
    return [random.choice(names[arg]).encode() if arg in names else arg.encode() for arg in args]


@pytest.fixture
def admin(oracle: Oracle) -> Iterator[Connection]:
    with contextlib.closing(Connection(oracle.port)) as connection:
        yield connection
        for name in sorted({*NAMES, "limited"}):
            connection.raw("ACL", "DELUSER", name)


def dry_run(local: Local, argv: list[bytes]) -> bytes:
    """Returns Starling's encoded reply to an ACL DRYRUN request, in the wording of Redis 7.0. It calls the
    handler directly, which is much faster than normal command dispatch.
    """
    try:
        reply = acl_dryrun(local.session.context, *argv[2:])
    except CommandError as error:
        reply = error.reply
    out = bytearray()
    encode(reply, 2, out)
    return with_old_denial(bytes(out))


@pytest.mark.parametrize("part", range(PARTS))
@pytest.mark.ci_cases(1)
def test_users_have_the_permissions_of_redis_7_0(admin: Connection, part: int) -> None:
    local = Local()
    random = Random(FIRST_SEED + part)
    changed = 0
    for number in range(USERS // PARTS):
        name = NAMES[number % len(NAMES)]
        args = [rule(random) for _ in range(random.randrange(1, 9))]
        reply = local.raw("ACL", "SETUSER", name, *args)
        assert reply == admin.raw("ACL", "SETUSER", name, *args), (number, args)
        changed += reply == b"+OK\r\n"
        requests = [[b"ACL", b"DRYRUN", name.encode(), *request(random)] for _ in range(REQUESTS)]
        expected = admin.pipeline(requests)
        if b"".join(dry_run(local, each) for each in requests) != expected:
            for each in requests:
                assert dry_run(local, each) == admin.raw(*each), (number, each, args)
    assert changed > USERS / PARTS / 3


def test_users_are_described_as_in_redis_7_4(redis_7_4: Oracle) -> None:
    local, random = Local(), Random(FIRST_SEED)
    for number in range(USERS):
        name, args = NAMES[number % len(NAMES)], [rule(random) for _ in range(random.randrange(1, 9))]
        for each in (("SETUSER", name, *args), ("GETUSER", name), ("LIST",)):
            assert local.raw("ACL", *each) == redis_7_4.raw("ACL", *each), (number, args)


def test_denials_are_worded_as_in_redis_8(newest: list[Oracle]) -> None:
    local, redis = Local(), newest[0]
    refused = ("del a", "config get x", "get b", "publish b x")
    requests = [["ACL", "SETUSER", "ann", "on", "nopass", "~a", "+@all", "-del", "-config|get"]]
    requests += [["ACL", "DRYRUN", "ann", *each.split()] for each in refused]
    requests += [["AUTH", "ann", ""], *(each.split() for each in refused)]
    requests += [["EVAL", "return redis.call(unpack(ARGV))", "0", *each.split()] for each in refused[::2]]
    requests += [["EVAL", "return redis.pcall('publish', 'b', 'x')", "0"]]
    try:
        with contextlib.closing(Connection(redis.port)) as client:
            for each in requests:
                assert local.raw(*each) == client.raw(*each), each
    finally:
        redis.raw("ACL", "DELUSER", "ann")


def test_the_listed_rules_recreate_the_permissions() -> None:
    random, user = Random(FIRST_SEED), User(b"ann", all_channels=False)
    for _ in range(300):
        with contextlib.suppress(rules.RuleError):
            user.change(rule(random).encode())
        copy = User(b"ann", all_channels=False)
        for each in rules.commands_text(user.selectors[0]).split():
            copy.change(each)
        old, new = user.selectors[0], copy.selectors[0]
        assert (old.by_default, old.exceptions) == (new.by_default, new.exceptions)
        assert rules.commands_text(old) == rules.commands_text(new)


def test_the_acl_log_numbers_its_entries(redis_7_4: Oracle) -> None:
    local = Local(protocol=3)
    for name in ("one", "two", "one"):
        local.now_ms += 1000
        assert local.raw("AUTH", name, "wrong") == redis_7_4.raw("AUTH", name, "wrong")
    ours, theirs = local.call("ACL", "LOG"), value(redis_7_4.call("ACL", "LOG", protocol=3))
    assert [name.decode() for name in ours[0]] == list(theirs[0])
    assert [each[b"entry-id"] for each in ours] == [each["entry-id"] for each in theirs] == [0, 1]
    assert ours[0][b"timestamp-created"] == NOW_MS + 1000
    assert ours[0][b"timestamp-last-updated"] == NOW_MS + 3000


def bare(entry: Frame) -> dict[bytes, bytes]:
    """Returns an ACL LOG entry without its age, its client info and the fields that Redis 7.0 lacks."""
    texts = [child.text for child in entry.children[:14]]
    found = dict(zip(texts[::2], texts[1::2], strict=True))
    assert float(found.pop(b"age-seconds")) < 60
    assert found.pop(b"client-info").startswith(b"id=")
    return found


def test_denials_and_the_acl_log(oracle: Oracle, admin: Connection) -> None:
    local = Local()
    local.options.enable_debug_command = "yes"
    random = Random(FIRST_SEED)
    makes = (
        "ACL",
        "SETUSER",
        "limited",
        "on",
        ">p",
        "~a*",
        "%R~b*",
        "&n*",
        "+@all",
        "-@dangerous",
        "-multi",
        "-hello",
    )
    for name in (makes, ("ACL", "LOG", "RESET")):
        assert local.raw(*name) == admin.raw(*name)
    session, client = local.connect(), Connection(oracle.port)
    refused = 0
    for args in (
        [b"AUTH", b"limited", b"wrong"],
        [b"AUTH", b"limited", b"p"],
        *(request(random) for _ in range(500)),
    ):
        if args[0] in SKIPPED and args[1:2] != [b"limited"]:
            continue
        ours = local.engine.serve(session, args)
        theirs = client.raw(*args)
        if isinstance(ours, ErrorReply) and ours.startswith((b"NOPERM", b"WRONGPASS")):
            out = bytearray()
            encode(ours, 2, out)
            assert theirs == with_old_denial(bytes(out)), args
            refused += 1
        else:
            assert not theirs.startswith(b"-NOPERM"), args
        if session.kind.value == "pubsub":
            local.engine.close(session)
            client.close()
            session, client = local.connect(), Connection(oracle.port)
            local.call("AUTH", "limited", "p", session=session)
            client.raw("AUTH", "limited", "p")
    assert refused > 50
    ours_log, theirs_log = (
        parse_reply(local.raw("ACL", "LOG", 100)),
        parse_reply(admin.raw("ACL", "LOG", 100)),
    )
    assert list(map(bare, ours_log.children)) == list(map(bare, theirs_log.children))
    client.close()

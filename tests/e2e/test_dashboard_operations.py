"""Does an operator's work on real nodes, and checks what the dashboard shows in a real browser."""

from __future__ import annotations

import re
import signal
import subprocess
from contextlib import closing, contextmanager
from itertools import count
from types import SimpleNamespace

import pytest
from playwright.sync_api import expect
from redis.exceptions import OutOfMemoryError

from starling.protocol.keyslot import key_slot
from starling.tools.lib.client.connection import Client, show
from starling.tools.lib.local.processes import environment
from tests.e2e.cluster import RunningCluster
from tests.support.browser import browsing, dashboard, needs_browser
from tests.support.process import CLI
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, needs_browser, pytest.mark.xdist_group("dashboard-operations")]

IS_UNCLIPPED = "each => each.scrollWidth <= each.clientWidth && each.scrollHeight <= each.clientHeight"
RECORD_HEADER = """header => {
  window.headlines = new Set();
  new MutationObserver(() => headlines.add(header.textContent)).observe(header, { childList: true });
}"""


@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    """A cluster with the default durability, which each test leaves healthy."""
    options = {"cluster-databases": "4", "cluster-node-timeout": "5000"}
    with RunningCluster(tmp_path_factory.mktemp("cluster"), real_defaults=True, **options) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def tab():
    with browsing(viewport={"width": 1280, "height": 720}) as page:
        yield page


@pytest.fixture(scope="module")
def url(shared):
    with dashboard(shared) as served:
        yield served


@pytest.fixture
def page(tab, url):
    tab.goto(url)
    expect(tab.locator("#state")).to_have_text("The cluster is ok")
    return tab


@contextmanager
def running(*arguments):
    with subprocess.Popen([*CLI, *map(str, arguments)], stdout=subprocess.DEVNULL, env=environment()) as tool:
        try:
            yield tool
        finally:
            tool.kill()


def dashboard_of(server):
    return dashboard(SimpleNamespace(address=server.url, command_of=lambda *_: [*CLI, "dashboard"]))


def search(page, text):
    page.locator("#find input").fill(text)
    page.keyboard.press("Enter")
    return page.locator("#verdict")


def owner_of(cluster, key):
    return next(each for each in cluster.primaries() if key_slot(key) in each.slots)


def tag_in(slot):
    return next(tag for each in count() if key_slot(tag := b"{%d}" % each) == slot)


@pytest.mark.release
def test_the_archive_and_the_safety_of_writes_are_shown(shared, page, tmp_path):
    writes, archive = (page.locator("#safety dd").nth(at) for at in range(2))
    expect(writes).to_have_text(re.compile("^safe: "))
    expect(archive).to_have_text("none")
    with running("archive", "run", shared.address, tmp_path / "archive", "--interval", "100ms"):
        expect(archive).to_have_text(re.compile(r"the newest restore point is [\d.]+ s old"))
    for port in shared.ports:
        shared.client(port).call("REPLCONF", "archive-point", "off")


def test_keys_are_escaped_one_a_line_and_can_be_searched(shared, page):
    names = {
        b"{k}a\nb": r'"{k}a\nb"',
        "{k}\u202eabc".encode(): r'"{k}\xe2\x80\xaeabc"',
        b"{k}\xfe": r'"{k}\xfe"',
        b"{k}\xff": r'"{k}\xff"',
        b'{k} <b>"  ': r'"{k} <b>\"  "',
    } | {b"{k}%02d" % at + b"x" * 150: f'"{{k}}{at:02}{"x" * 150}"' for at in range(25)}
    shared.redis().mset_nonatomic(dict.fromkeys([*names, b"", b"7"], "v"))
    with closing(Client(owner_of(shared, b"k").address, shared.local.access)) as client:
        client.call_all([("SELECT", 3), ("SADD", b"{k}\xff", "member")])

    expect(search(page, "{k}missing")).to_have_text('This key does not exist"{k}missing"')
    expect(page.locator("#key-list li")).to_have_count(31)
    lines = [names[each] for each in sorted(names)] + [r'"{k}\xff" db 3']
    assert page.locator("#key-list li").all_inner_texts() == lines
    assert all(page.locator(each).evaluate(IS_UNCLIPPED) for each in ("#keys", "#key-list"))
    expect(search(page, r'"{k}\xff"')).to_contain_text("database 0 (string), database 3 (set)")
    expect(search(page, '""')).to_contain_text("exists in slot 0,")
    expect(page.locator("#key-list li")).to_have_text(['""'])
    expect(search(page, "7")).to_contain_text(f"exists in slot {key_slot(b'7')},")
    expect(page.locator("#details h2")).to_contain_text("Slot 7 ")
    expect(search(page, "16384")).to_have_text('This key does not exist"16384"')


def test_an_indexing_failure_is_named_until_it_is_repaired_or_its_index_dropped(shared, page):
    findings, client, index = page.locator("#findings"), shared.redis(), "<i>\u202e"
    node = shared.client(shared.port)
    node.call("FT.CREATE", index, "PREFIX", 1, "doc:", "SCHEMA", "n", "NUMERIC")
    client.hset("doc:{a}\n", "n", "<b>\u202e")
    client.hset("doc:{a}2", "n", "two")
    expect(findings).to_contain_text(r'The index "<i>\xe2\x80\xae" lacks 2 documents.')
    client.hset("doc:{a}2", "n", 2)
    text = r"""lacks 1 document. The key "doc:{a}\n" fails: Invalid numeric value: '<b>\xe2\x80\xae'"""
    expect(findings).to_contain_text(text)
    assert text in shared.starling("status", shared.address)
    node.call("FT.CREATE", "other", "PREFIX", 1, "other:", "SCHEMA", "n", "NUMERIC")
    node.call("FT.DROPINDEX", index)
    expect(findings).to_be_hidden()
    expect(page.locator("#search")).not_to_contain_text("failures")
    node.call("FT.DROPINDEX", "other")


def test_a_restricted_user_sees_what_it_may_and_is_told_what_it_may_not(shared, tab, monkeypatch):
    for port in shared.ports:
        rules = "on", ">secret", "~app:*", "+@all", "-@dangerous", "+info"
        shared.client(port).call("ACL", "SETUSER", "viewer", *rules)
    shared.redis().set("app:1", "v")
    monkeypatch.setenv("REDISCLI_AUTH", "secret")
    with dashboard(shared, "--user", "viewer") as url:
        tab.goto(url)
        expect(tab.locator("[data-node][data-state=ok]")).to_have_count(6)
        expect(tab.locator("#state")).to_have_text("The cluster is ok")
        expect(tab.locator("#safety")).to_contain_text("unknown: appendfsync cannot be read")
        expect(search(tab, "app:1")).to_contain_text("This key exists")
        expect(search(tab, "secret")).to_contain_text("Cannot tell whether this key exists: NOPERM")
    for port in shared.ports:
        shared.client(port).call("ACL", "DELUSER", "viewer")


def test_a_reshard_is_a_move_in_progress_until_its_tool_dies(shared, page):
    source, target = owner_of(shared, tag_in(1)), owner_of(shared, tag_in(16383))
    state, moves = page.locator("#state"), page.locator("#moves")
    keys = {slot: [tag + b"%d" % at for at in range(300)] for slot in (19, 24) if (tag := tag_in(slot))}
    for of_slot in keys.values():
        shared.redis().mset(dict.fromkeys(of_slot, "v"))

    @contextmanager
    def stopped_in(slot, slots):
        route = "--from", source.id, "--to", target.id, "--slots", slots
        pace = "--method", "keys", "--slots-at-once", 1, "--pipeline", 1
        with running("reshard", shared.address, *route, *pace, "--yes") as tool:
            node = shared.client(target.address[1])
            until("the first key to move", lambda: node.call("CLUSTER", "COUNTKEYSINSLOT", slot))
            tool.send_signal(signal.SIGSTOP)
            yield tool

    state.evaluate(RECORD_HEADER)
    with stopped_in(19, slots=20) as tool:
        expect(moves).to_contain_text("moved, 1 migrating with")
        expect(state).to_have_text("Slots are moving")
        [moved] = shared.client(target.address[1]).call("CLUSTER", "GETKEYSINSLOT", 19, 1)
        expect(search(page, moved.decode())).to_contain_text("This key exists in slot 19")
        tool.send_signal(signal.SIGCONT)
        assert tool.wait() == 0
    with stopped_in(24, slots=5):
        expect(moves).to_contain_text(re.compile(r": [0-4] slots? moved, 1 migrating"))
        assert not re.search("open-slots|views-differ", page.evaluate("[...headlines].join()"))
    expect(state).to_contain_text("open-slots")
    shared.starling("fix", shared.address, "--yes")
    page.locator(f"[data-node='{show(target.address)}']").click()
    expect(page.locator("#ranges")).to_have_text("0-24, 10923-16383")


def test_a_standalone_node_has_the_findings_of_a_cluster(starling_server, tab, tmp_path):
    client, address = starling_server.client(), f"{starling_server.host}:{starling_server.port}"
    state, findings = tab.locator("#state"), tab.locator("#findings")
    with dashboard_of(starling_server) as url:
        tab.goto(url)
        with running("archive", "run", address, tmp_path / "archive", "--interval", "100ms"):
            expect(tab.locator("#safety")).to_contain_text("the newest restore point is")
            expect(state).to_have_text("The standalone node is ok")
        client.config_set("recovery-max-lag", 1)
        expect(state).to_have_text("1 warning: archive-behind")
        client.config_set("maxmemory", 1)
        with pytest.raises(OutOfMemoryError):
            client.set("k", "v")
        expect(state).to_have_text("An operator is needed: out-of-memory")
        expect(findings).to_contain_text(f"-p {starling_server.port} CONFIG SET maxmemory SIZE")
        client.config_set("maxmemory", 0, "recovery-max-lag", 0)
        expect(state).to_have_text("The standalone node is ok")
        check_an_index_build(client, tab)


def check_an_index_build(client, page):
    """The build of 200 million words lasts until the documents are deleted."""
    client.eval("for at = 1, 10000 do redis.call('HSET', at, 't', ARGV[1]) end", 0, "a1 b2 " * 500)
    fields = (each for at in range(20) for each in ("t", "AS", f"t{at}", "TEXT"))
    client.execute_command("FT.CREATE", "idx", "SCHEMA", *fields)
    expect(page.locator("#state")).to_have_text("1 warning: index-building")
    expect(page.locator("#search")).to_contain_text(re.compile(r"built\d+%"))
    client.delete(*range(2, 10001))
    expect(page.locator("#search")).to_have_text(re.compile(r"documents1index memory[\d.]+.?B\s*$"))
    expect(page.locator("#state")).to_have_text("The standalone node is ok")


def test_over_tls_a_lost_shard_shows_the_loss_before_the_command(tab, tmp_path):
    with RunningCluster(tmp_path, tls=True) as cluster, dashboard(cluster) as url:
        tab.goto(url)
        expect(tab.locator("#state")).to_have_text("The cluster is ok")
        expect(tab.locator("#safety")).to_contain_text("not safe: a failover can lose acknowledged writes")
        primary = cluster.primaries()[0]
        cluster.kill(cluster.replica_of(primary).address[1], primary.address[1])
        remedy = tab.locator("#findings details[open] p", has_text="--with-unreachable-primaries").first
        expect(remedy).to_have_text(re.compile("This loses all keys .*starling fix --tls"))
        expect(remedy.locator(".loss")).to_be_in_viewport(ratio=1)

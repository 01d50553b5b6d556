"""Tests in a real browser that a page of another origin can neither use nor read the dashboard."""

import json
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from starling.tools.dashboard.feed import Feed
from starling.tools.dashboard.server import HOST, PageServer
from tests.support.browser import browsing, needs_browser
from tests.support.listener import serving
from tests.tools.dashboard.fake_play import FakePlay

pytestmark = [pytest.mark.e2e, needs_browser]

KILL = json.dumps({"name": "kill", "arguments": {"node": "7000"}})
POST = """([url, body, token]) => fetch(url + "play?" + token, { method: "POST", body })
  .then(response => response.status)"""
ATTEMPTS = """async ([url, body, token]) => {
  const outcome = promise => promise.then(response => response.status, () => "blocked");
  const loaded = frame => new Promise(resolve => { frame.onload = resolve; });
  const results = [
    await outcome(fetch(url + "?" + token)),
    await outcome(fetch(url + "slot?of=1&" + token)),
    await outcome(fetch(url + "heat?by=keys&" + token, { mode: "no-cors" })),
    await outcome(fetch(url + "play?" + token, { method: "POST", body })),
    await outcome(fetch(url + "play?" + token, { method: "POST", body, mode: "no-cors" })),
  ];
  const [target, framed] = document.querySelectorAll("iframe");
  document.forms[0].action = url + "play?" + token;
  document.forms[0].submit();
  await loaded(target);
  framed.src = url + "?" + token;
  await loaded(framed);
  return results;
}"""


class OtherSite(BaseHTTPRequestHandler):
    def do_GET(self):
        # A text/plain form sends name=value, which this name and value turn into valid JSON.
        field = f"""<input name='{KILL[:-1]}, "x": "' value='"}}'>"""
        form = f'<form method="post" enctype="text/plain" target="result">{field}</form>'
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()
        self.wfile.write(f'{form}<iframe name="result"></iframe><iframe></iframe>'.encode())

    def log_message(self, *_):
        pass


def test_a_page_of_another_origin_triggers_no_action():
    play, feed, queries = FakePlay(), Feed(), []
    with (
        serving(PageServer(0, feed, queries.append, queries.append, play)) as dashboard,
        serving(ThreadingHTTPServer((HOST, 0), OtherSite)) as other,
        browsing() as page,
    ):
        # A page of its own, because the browser logs each refusal as an error.
        foreign = page.context.browser.new_page()
        foreign.goto(f"http://{HOST}:{other.server_port}/")
        url, token = dashboard.url.split("?")
        # Even a page that knew the token must be refused.
        assert foreign.evaluate(ATTEMPTS, [url, KILL, token]) == ["blocked"] * 5
        assert not any(frame.locator("#ring").count() for frame in foreign.frames)
        assert (play.acts, queries, feed.readers) == ([], [], 0)
        page.goto(dashboard.url)
        assert page.evaluate(POST, [url, KILL, token]) == 200
        assert play.acts == [("kill", {"node": "7000"})]

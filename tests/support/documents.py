"""JSON documents of all forms for tests with real servers."""

import json
from contextlib import closing
from hashlib import sha1
from random import Random

from starling.tools.lib.client.connection import Client
from tests.support.json_requests import JsonRequests
from tests.support.peers import modules_program
from tests.support.server_process import REDIS_7_0, STARLING

MODULE = "module"


def launch_with_json(launch, kind, *args, **options):
    """Starts STARLING, or a Redis with the MODULE."""
    if kind == STARLING:
        return launch(kind, *args, **options)
    return launch(REDIS_7_0, *args, command=[modules_program()], **options)


def document_requests():
    """Yields requests with one key each. `large86`, in slot 1, gets 1.5 MB and is split."""
    requests, random = JsonRequests(1), Random(1)
    for number in range(40):
        yield "JSON.SET", f"doc{number}", "$", json.dumps(requests.value(number % 4, large=0.3))
    yield "JSON.SET", "deep", "$", "[" * 127 + "]" * 127
    large = {"n": 0, "items": [random.randbytes(150).hex() for _ in range(5000)]}
    yield "JSON.SET", "large86", "$", json.dumps(large)
    yield "JSON.ARRPOP", "large86", "$.items", 7
    for key in ("doc1", "large86"):
        yield "PEXPIREAT", key, 4_000_000_000_000


def documents(*servers):
    """Returns a digest of each document on these servers, and whether it has a TTL."""
    found = {}
    for server in servers:
        with closing(Client(("127.0.0.1", server.port), timeout_s=60)) as client:
            for key in client.call("SCAN", 0, "COUNT", 100_000, "TYPE", "ReJSON-RL")[1]:
                found[key] = sha1(client.call("JSON.GET", key)).hexdigest(), client.call("TTL", key) > 0
    assert found
    return found

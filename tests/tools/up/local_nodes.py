"""Passes options to `starling up`, reads its output, and calls or kills its nodes."""

from __future__ import annotations

import os
import re
import signal
from collections.abc import Callable
from contextlib import closing
from typing import Any

from starling.tools.lib.client.connection import Access, Client
from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.local.node_dir import NodeDir
from tests.support.waiting import until

Run = Callable[..., str]
QUICK = ("--option", "repl-diskless-sync-delay=0", "--option", "shutdown-on-sigterm=default")


def call(port: int, *args: Any, access: Access | None = None) -> Any:
    with closing(Client((HOST, port), access or Access(), timeout_s=30)) as client:
        return client.call(*args)


def kill(node_dir: NodeDir) -> None:
    os.kill(node_dir.pid(), signal.SIGKILL)
    until("the node to die", lambda: not node_dir.pid())


def options(**directives):
    return [
        arg for name, value in directives.items() for arg in ("--option", f"{name}={value}".replace("_", "-"))
    ]


def url_in(output):
    return re.search(r"^URL: +(\S+)$", output, re.MULTILINE)[1]

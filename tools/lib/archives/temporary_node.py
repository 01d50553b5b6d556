"""Runs a temporary node that loads one shard's snapshot and stream as its AOF."""

from __future__ import annotations

import os
import re
import signal
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from starling.cluster.node.config.secret_sources import VARIABLES
from starling.cluster.node.os.system import signal_on_parent_death
from starling.protocol.archiving import REPLAY_DIRECTIVES
from starling.tools.lib.archives.points import ShardPoint
from starling.tools.lib.client.waiting import sleep_unless
from starling.tools.lib.console.output import out
from starling.tools.lib.console.stages import Stage
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.processes import NODE_COMMAND

_START_S = 120
_PLAIN_VALUE = re.compile(r"[0-9a-z][0-9a-z.:,]*")
_SOCKET_FOLDER_BYTES_MAX = 80
"""The path of a Unix socket has about 100 bytes at most."""


@contextmanager
def replayed(folder: Path, shard: ShardPoint, *options: str) -> Iterator[redis.Redis]:
    """Yields a connection to a node that has loaded what download() has written for a shard.

    It has the keys that have expired since, because its clock is set far back after the load.
    """
    folder /= shard.stream
    arguments = (
        f"--port 0 --appendonly yes --appenddirname aof --appendfilename node.aof "
        f"--auto-aof-rewrite-percentage 0 --databases {int(shard.state.databases)} --logfile node.log "
        f"--proto-max-bulk-len {1 << 40} --rdbcompression no --appendfsync everysec --archive-replay yes "
        "--enable-debug-command yes"
    )
    command = [*NODE_COMMAND, *arguments.split(), "--save", "", *_settings(shard), *options, "--unixsocket"]
    short = folder if len(bytes(folder)) < _SOCKET_FOLDER_BYTES_MAX else "/tmp"
    with (
        tempfile.TemporaryDirectory(dir=short) as private,
        subprocess.Popen(
            [*command, path := f"{private}/socket"],
            cwd=folder,
            env={name: value for name, value in os.environ.items() if name not in VARIABLES.values()},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            preexec_fn=partial(signal_on_parent_death, signal.SIGKILL),
        ) as node,
        closing(
            redis.Redis(unix_socket_path=path, socket_timeout=None, retry=Retry(NoBackoff(), 0))
        ) as client,
    ):
        try:
            _await_load(node, client, folder, shard)
            client.execute_command("DEBUG", "CLOCK-OFFSET", -(10**12))  # type: ignore[no-untyped-call]
            yield client
        except redis.RedisError as error:
            raise AdminError(
                f"the replay of {shard.address} failed: {error}{_last_log_line(folder)}"
            ) from error
        finally:
            node.kill()


def _settings(shard: ShardPoint) -> Iterator[str]:
    """Yields the source's settings as arguments. An archive may be damaged or forged, so it must not choose
    other directives, such as `load-library`, neither by a name nor inside a value.
    """
    for name, value in shard.state.settings.items():
        if name in REPLAY_DIRECTIVES:
            if not _PLAIN_VALUE.fullmatch(str(value)):
                raise AdminError(f"the archive has an invalid value of {name} for {shard.address}")
            yield from (f"--{name}", str(value))


def _await_load(node: subprocess.Popen[bytes], client: redis.Redis, folder: Path, shard: ShardPoint) -> None:
    total_bytes = sum(each.stat().st_size for each in (folder / "aof").iterdir())
    with Stage(out, f"replaying {shard.address}", total_bytes) as stage:
        deadline_s = time.monotonic() + _START_S
        while node.poll() is None:
            try:
                fields = client.info("persistence")
                if not fields["loading"]:
                    return
                stage.bytes = fields["loading_loaded_bytes"]
            except redis.ConnectionError:
                if time.monotonic() > deadline_s:
                    raise
            sleep_unless(lambda: node.poll() is not None, 0.02)
        raise AdminError(
            f"the replay of {shard.address} failed{_last_log_line(folder) or '. It may lack memory'}"
        )


def _last_log_line(folder: Path) -> str:
    path = folder / "node.log"
    lines = path.read_text(errors="replace").splitlines() if path.exists() else []
    return next((f": {line.partition(' # ')[2]}" for line in reversed(lines[-2:]) if " # " in line), "")

"""Turns a restore point into RDB files. A temporary node loads each shard's part as its AOF."""

from __future__ import annotations

import os
import signal
import subprocess
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from functools import partial
from itertools import chain
from pathlib import Path
from typing import Any

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from starling.cluster.node.config.secret_sources import VARIABLES
from starling.cluster.node.os.system import signal_on_parent_death
from starling.protocol.keyslot import key_slot
from starling.protocol.rdb.file_records import AuxField, FunctionLibrary
from starling.tools.lib.archives.download import BASE, STREAM
from starling.tools.lib.archives.points import ShardPoint, Share
from starling.tools.lib.bulk.reading.inputs import InputFile
from starling.tools.lib.bulk.reading.rdb_file import RdbFile
from starling.tools.lib.client.waiting import sleep_unless
from starling.tools.lib.console.output import out
from starling.tools.lib.console.stages import Stage
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.processes import NODE_COMMAND

_START_S = 120
_SOCKET_FOLDER_BYTES_MAX = 80
"""The path of a Unix socket has about 100 bytes at most."""


@contextmanager
def replayed(folder: Path, shard: ShardPoint, *options: str) -> Iterator[redis.Redis]:
    """Yields a connection to a node that has loaded what download() has written for a shard."""
    folder /= shard.stream
    arguments = (
        f"--port 0 --appendonly yes --appenddirname aof --appendfilename node.aof "
        f"--auto-aof-rewrite-percentage 0 --databases {int(shard.state.databases)} --logfile node.log "
        f"--proto-max-bulk-len {1 << 40} --rdbcompression no --appendfsync everysec"
    )
    command = [*NODE_COMMAND, *arguments.split(), "--save", "", *options, "--unixsocket"]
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
            yield client
        except redis.RedisError as error:
            raise AdminError(
                f"the replay of {shard.address} failed: {error}{_last_log_line(folder)}"
            ) from error
        finally:
            node.kill()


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


def restore_files(shares: Sequence[Share], folder: Path) -> list[InputFile]:
    """Takes what download() has written. It needs the memory of one shard at a time."""
    files: dict[str, InputFile] = {}
    libraries: set[str] = set()
    for share in shares:
        with replayed(folder, share.shard) as client:
            # A library that is being replaced can differ between shards, so the first one's counts.
            names = {_library_name(each) for each in client.function_list()}
            for name in names & libraries:
                client.function_delete(name)
            libraries |= names
            client.save()
        for name in (BASE, STREAM):
            (folder / share.shard.stream / "aof" / name).unlink()
        path = (folder / share.shard.stream / "dump.rdb").rename(folder / f"{share.shard.stream}.rdb")
        files[share.shard.stream] = InputFile(RdbFile(path), owned=share.slots, has_indexes=not files)
    for share in shares:
        files[share.shard.stream].skipped = _left_to_sources(share, files)
    return [*files.values()]


def _library_name(library: Any) -> str:
    fields = library if isinstance(library, dict) else dict(zip(library[::2], library[1::2], strict=True))
    return str(fields[b"library_name"], "ascii")


def _left_to_sources(share: Share, files: dict[str, InputFile]) -> set[bytes]:
    """Of a slot that is moving here, the source's keys count, and so do its deletions that are in doubt."""
    keys: set[bytes] = set()
    for source in {each.stream: each for each in share.arriving.values()}.values():
        parts = (
            each
            for each in files[source.stream].rdb.parts()
            if not isinstance(each, AuxField | FunctionLibrary)
        )
        held = chain((each.key for each in parts), (each.encode("latin-1") for each in source.state.in_doubt))
        keys.update(key for key in held if share.arriving.get(key_slot(key)) is source)
    return keys

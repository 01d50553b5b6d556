from __future__ import annotations

import asyncio
import errno
import os
import threading
from pathlib import Path

import pytest

from starling.cluster.node.attachment import Attachment
from starling.cluster.node.os.world import OsWorld


def test_a_reopened_file_is_appended_to(tmp_path: Path, world: OsWorld) -> None:
    name = str(tmp_path / "file")
    for number in range(3):
        file = world.open_append(name)
        assert file.size_bytes == number
        file.write(b"x")
        file.sync()
        file.close()
    assert (tmp_path / "file").read_bytes() == b"xxx"


def test_a_background_fsync_completes_even_if_the_file_is_closed(tmp_path: Path, world: OsWorld) -> None:
    file = world.open_append(str(tmp_path / "file"))
    file.write(b"x")
    done: asyncio.Future[str] = world.loop.create_future()
    file.sync_soon(done.set_result)
    file.close()
    assert world.loop.run_until_complete(done) == ""


def test_a_failed_background_fsync_is_reported(
    tmp_path: Path, world: OsWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(_: int) -> None:
        raise OSError(errno.EIO, os.strerror(errno.EIO))

    monkeypatch.setattr("starling.cluster.node.os.file_calls.sync_data", fail)
    file = world.open_append(str(tmp_path / "file"))
    done: asyncio.Future[str] = world.loop.create_future()
    file.sync_soon(done.set_result)
    assert world.loop.run_until_complete(done) == os.strerror(errno.EIO)
    file.close()


def test_a_partial_write_is_truncated(
    tmp_path: Path, world: OsWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = world.open_append(str(tmp_path / "file"))
    file.write(b"first")
    write = os.write
    free_bytes = [3]

    def full(descriptor: int, data: memoryview) -> int:
        if not free_bytes:
            raise OSError(errno.ENOSPC, "No space left on device")
        return write(descriptor, data[: free_bytes.pop()])

    with monkeypatch.context() as patch:
        patch.setattr(world.file_calls, "write", full)
        with pytest.raises(OSError, match="No space left"):
            file.write(b"second")
    assert (tmp_path / "file").read_bytes() == b"first"
    file.write(b"third")
    assert (tmp_path / "file").read_bytes() == b"firstthird"
    file.close()


@pytest.mark.skipif(not Path("/dev/full").exists(), reason="needs /dev/full")
@pytest.mark.parametrize(
    ("names", "outcomes", "copied"),
    [
        (("file", "/dev/full", "copy"), [errno.ENOSPC, 0], b"attached"),
        (("/dev/full", "file", "copy"), [-1, -1], b""),
    ],
)
def test_attachments_follow_a_successful_store_and_fail_alone(tmp_path, world, names, outcomes, copied):
    file, *others = (world.open_append(str(tmp_path / each), durable=False) for each in names)
    attachments, errors = [Attachment(each, bytearray(b"attached")) for each in others], []
    file.store_soon(bytearray(b"stored"), attachments, lambda error, _: errors.append(error))
    file.await_store(None)
    assert [error is None for error in errors] == [bool(copied)]
    assert [each.error_number for each in attachments] == outcomes
    assert [each.size_bytes for each in others] == [0, len(copied)]
    assert (tmp_path / "copy").read_bytes() == copied
    for each in (file, *others):
        each.close()


def test_an_fsync_needs_neither_a_descriptor_nor_a_thread(tmp_path, world, monkeypatch) -> None:
    def no_thread(_):
        raise RuntimeError("can't start new thread")

    file = world.open_append(str(tmp_path / "file"))
    synced, done = [], world.loop.create_future()
    with monkeypatch.context() as patch:
        patch.delattr(os, "dup")
        patch.setattr("starling.cluster.node.os.file_calls.sync_data", synced.append)
        patch.setattr(threading.Thread, "start", no_thread)
        file.sync_soon(done.set_result)
    assert world.loop.run_until_complete(done) == ""
    assert len(synced) == 1
    file.close()
    with pytest.raises(OSError, match="Bad file descriptor"):
        os.fstat(synced[0])


def test_the_fsynced_size_is_recorded_with_the_file(tmp_path, world) -> None:
    name = str(tmp_path / "file")
    file = world.open_append(name)
    file.write(b"synced")
    file.sync()
    file.write(b"more")
    file.close()
    if world.files.synced_bytes(name) is None:
        pytest.skip("needs extended attributes")
    assert world.files.synced_bytes(name) == 6
    os.truncate(name, 2)
    world.open_append(name).close()
    assert world.files.synced_bytes(name) == 2


def test_background_work_stays_in_its_directory(tmp_path, world, monkeypatch) -> None:
    entered, done = threading.Event(), world.loop.create_future()
    monkeypatch.chdir(tmp_path)
    world.files.make_folder("other")
    wait = world.in_background(lambda: entered.wait() and world.open_append("file").close(), done.set_result)
    wait(1)
    world.files.enter("other")
    entered.set()
    wait(None)
    assert (tmp_path / "file").exists()
    assert world.loop.run_until_complete(done) is None


@pytest.mark.skipif(not Path("/dev/full").exists(), reason="needs /dev/full")
def test_a_failed_write_of_a_buffer_raises_its_error(world: OsWorld) -> None:
    file = world.open_append("/dev/full", durable=False)
    with pytest.raises(OSError, match="No space left"):
        file.write(bytearray(b"x"))
    assert file.size_bytes == 0
    file.close()

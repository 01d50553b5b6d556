from __future__ import annotations

import os
import shutil
import stat
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from starling.cluster.node.os.files import OsFiles


def test_a_file_is_written_read_and_removed(tmp_path: Path) -> None:
    files = OsFiles()
    name = str(tmp_path / "file")
    assert files.read(name) is None
    files.write_atomically(name, b"one")
    assert files.read(name) == b"one"
    files.remove(name)
    files.remove(name)
    assert files.read(name) is None
    with pytest.raises(OSError, match="No such file"):
        files.write_atomically(str(tmp_path / "none" / "file"), b"")


def test_non_durable_replacement_alternates_between_two_inodes(tmp_path: Path) -> None:
    files, path = OsFiles(), tmp_path / "nodes.conf"
    inodes = set()
    for text in (b"one", b"the second", b"3", b"fourth", b""):
        files.replace(str(path), text, durable=False)
        assert path.read_bytes() == text
        inodes.add(path.stat().st_ino)
    assert len(inodes) == 2


def test_a_hard_linked_backup_is_not_overwritten(tmp_path: Path) -> None:
    files, path, backup = OsFiles(), tmp_path / "nodes.conf", tmp_path / "backup"
    files.replace(str(path), b"one", durable=False)
    backup.hardlink_to(path)
    (tmp_path / "nodes.conf.spare").hardlink_to(path)
    for text in (b"two", b"three", b"four"):
        files.replace(str(path), text, durable=False)
        assert path.read_bytes() == text
    assert backup.read_bytes() == b"one"


def test_replacing_a_file_in_a_missing_directory_raises(tmp_path: Path) -> None:
    with pytest.raises(OSError, match="No such file"):
        OsFiles().replace(str(tmp_path / "none" / "file"), b"", durable=False)


def test_sync_fsyncs_the_file_and_its_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    synced = []

    def fsync(descriptor: int) -> None:
        synced.append(os.fstat(descriptor).st_ino)

    files, path = OsFiles(), tmp_path / "file"
    files.write_atomically(str(path), b"one")
    monkeypatch.setattr("starling.cluster.node.os.file_calls.sync_file", fsync)
    files.sync(str(path))
    assert synced == [path.stat().st_ino, tmp_path.stat().st_ino]


def test_a_lock_is_exclusive(tmp_path: Path) -> None:
    name = str(tmp_path / "lock")
    first = OsFiles()
    assert first.lock(name)
    assert not OsFiles().lock(name)


def test_files_in_a_subdirectory_can_be_read_in_parts_truncated_and_renamed(tmp_path: Path) -> None:
    files = OsFiles()
    folder = str(tmp_path / "folder")
    files.make_folder(folder)
    files.make_folder(folder)
    one, other = f"{folder}/one", f"{folder}/other"
    assert files.size_bytes(one) is None
    files.write_atomically(one, b"12345")
    assert list(files.read_parts(one, 2)) == [b"12", b"34", b"5"]
    files.truncate(one, 3)
    assert files.size_bytes(one) == 3
    files.write_atomically(other, b"gone")
    files.rename(one, other)
    assert files.read(one) is None
    assert files.read(other) == b"123"
    with pytest.raises(FileNotFoundError):
        next(files.read_parts(one, 2))


def test_an_atomic_write_of_a_config_file_keeps_the_permissions(tmp_path: Path) -> None:
    path = tmp_path / "redis.conf"
    path.touch()
    path.chmod(0o640)
    OsFiles().write_atomically(str(path), b"requirepass secret\n", private=False)
    assert stat.S_IMODE(path.stat().st_mode) == 0o640


@pytest.fixture
def small_disk(tmp_path: Path) -> Iterator[Path]:
    mount = ["mount", "-t", "tmpfs", "-o", "size=64k", "tmpfs", str(tmp_path)]
    if not shutil.which("mount") or subprocess.run(mount, capture_output=True, check=False).returncode:
        pytest.skip("needs to mount a tmpfs")
    yield tmp_path
    subprocess.run(["umount", str(tmp_path)], check=True)


def test_a_file_can_be_replaced_on_a_disk_that_stays_full(small_disk: Path) -> None:
    files, path = OsFiles(), small_disk / "nodes.conf"
    files.replace(str(path), b"first", durable=True)
    for number in range(5):
        with pytest.raises(OSError, match="No space"):
            (small_disk / f"filler-{number}").write_bytes(bytes(100_000))
        files.replace(str(path), b"vote %d" % number, durable=True)
        assert path.read_bytes() == b"vote %d" % number


@pytest.mark.parametrize("is_replaced", [False, True])
def test_a_large_file_is_freed_on_a_thread(tmp_path: Path, monkeypatch, is_replaced: bool) -> None:
    large, small, jobs = tmp_path / "large", tmp_path / "small", []
    large.write_bytes(bytes(2 << 20))
    small.touch()
    monkeypatch.setattr("starling.cluster.node.os.file_calls.OsFileCalls.start_thread", jobs.append)
    if is_replaced:
        OsFiles().rename(str(small), str(large))
    OsFiles().remove(str(large))
    assert not large.exists()
    (close,) = jobs
    assert os.fstat(*close.args).st_size == 2 << 20
    close()


def test_a_device_or_a_directory_for_all_users_is_not_exposed_data(tmp_path: Path) -> None:
    tmp_path.chmod(0o1777)
    assert not any(map(OsFiles().is_exposed, (os.devnull, str(tmp_path), str(tmp_path / "missing"))))


def test_only_the_owner_can_read_any_other_file(tmp_path: Path) -> None:
    (tmp_path / "old").touch(mode=0o644)
    for path in (tmp_path / "old", tmp_path / "new"):
        OsFiles().write_atomically(str(path), b"secret")
        assert stat.S_IMODE(path.stat().st_mode) == 0o600

"""Tests for the names of locations, and for folders and buckets with restrictions."""

import errno
import fcntl
import io
import os

import pytest

from starling.testing import Server
from starling.tools.cli import main
from starling.tools.lib.errors import AdminError
from starling.tools.lib.storage import s3
from starling.tools.lib.storage.locations import Folder, is_url, open_location
from starling.tools.lib.storage.remote import local_path
from starling.tools.lib.storage.retries import Retrying

MISTYPED = [
    "s3:/bucket/prod",
    "s3:bucket/prod",
    "s3//bucket/prod",
    "s3;//bucket/prod",
    "S3:/bucket",
    "s3:\\\\bucket\\prod",
    " s3://bucket/prod",
    '"s3://bucket/prod"',
    "s3:///bucket",
    "gs:/bucket",
    "host:/backups",
    "arn:aws:s3:::bucket/prod",
]


@pytest.mark.parametrize("text", MISTYPED)
def test_a_mistyped_url_is_no_folder(text):
    with pytest.raises(AdminError, match="s3://BUCKET/PREFIX"):
        open_location(text)
    with pytest.raises(AdminError, match="s3://BUCKET/PREFIX"), local_path(f"{text}/dump.rdb"):
        pass


@pytest.mark.slow
def test_a_backup_to_a_mistyped_url_makes_no_folder(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    with Server() as server:
        assert main(["backup", f"127.0.0.1:{server.port}", "s3:/bucket/prod"]) == 1
    assert "s3://BUCKET/PREFIX" in capsys.readouterr().err and not [*tmp_path.iterdir()]


@pytest.mark.parametrize(
    "text", ["./s3:/bucket", "s3", "s3/prod", "backup-2027-01-04T14:03:07/", "/mnt/a:/b"]
)
def test_a_folder_may_have_a_similar_name(text):
    assert not is_url(text)


def failing(code):
    def fail(*_):
        raise OSError(code, os.strerror(code))

    return fail


@pytest.mark.parametrize("code", [errno.EPERM, errno.EOPNOTSUPP, errno.ENOSYS])
def test_a_folder_needs_no_hard_links(tmp_path, monkeypatch, code):
    monkeypatch.setattr(os, "link", failing(code))
    other_writer = os.open(tmp_path, os.O_RDONLY)
    fcntl.flock(other_writer, fcntl.LOCK_EX)

    def finish_other_writer(_):
        (tmp_path / "a").write_bytes(b"first")
        os.close(other_writer)

    location = Retrying(Folder(tmp_path), finish_other_writer)
    with pytest.raises(FileExistsError):
        location.create("a", io.BytesIO(b"second"))
    location.create("b", io.BytesIO(b"third"))
    assert {each.name: each.read_bytes() for each in tmp_path.iterdir()} == {"a": b"first", "b": b"third"}


def test_a_folder_without_hard_links_and_locks_is_explained(tmp_path, monkeypatch):
    monkeypatch.setattr(os, "link", failing(errno.EPERM))
    monkeypatch.setattr(fcntl, "flock", failing(errno.ENOLCK))
    with pytest.raises(OSError, match="neither hard links nor locks"):
        Retrying(Folder(tmp_path), lambda _: pytest.fail("it retried")).create("a", io.BytesIO())
    assert not [*tmp_path.iterdir()]


def test_uploads_have_the_checksum_that_object_lock_requires(faulty_s3, monkeypatch):
    faulty_s3.has_object_lock = True
    monkeypatch.setattr(s3, "CONDITIONAL_BYTES", 100)
    monkeypatch.setattr(s3, "PART_BYTES", 100)
    objects = {"empty": b"", "small": b"x", "large": b"x" * 250}
    for name, data in objects.items():
        open_location(faulty_s3.url).create(name, io.BufferedReader(io.BytesIO(data)))
    assert faulty_s3.objects == objects
    monkeypatch.setenv("AWS_REQUEST_CHECKSUM_CALCULATION", "WHEN_REQUIRED")
    with pytest.raises(OSError, match="InvalidRequest"):
        open_location(faulty_s3.url).create("unchecked", io.BytesIO(b"x"))

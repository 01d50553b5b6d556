"""Tests for the retry policy, and for backups in object storage that fails requests."""

import errno
import io
import random

import pytest

from starling.tools.lib.errors import AdminError
from starling.tools.lib.storage import retries, s3
from starling.tools.lib.storage.locations import Folder, open_location
from starling.tools.lib.storage.remote import local_path, uploading
from starling.tools.lib.storage.retries import PAUSES_S, Retrying
from tests.support.faulty_s3 import CONFLICT, HANG, LOSE_ANSWER, SLOW_DOWN

FILES = {"shard-0.rdb": b"keys", "manifest.json": b"{}"}
CLAIM = "manifest.json.partial"


@pytest.fixture(autouse=True)
def short_pauses(monkeypatch):
    monkeypatch.setattr(retries, "PAUSES_S", (0,) * len(PAUSES_S))


def back_up(storage, meanwhile=lambda: None):
    with uploading(open_location(storage.url)) as folder:
        for name, data in FILES.items():
            (folder / name).write_bytes(data)
        meanwhile()


@pytest.mark.parametrize("name", [CLAIM, *FILES])
@pytest.mark.parametrize(
    "faults",
    [[LOSE_ANSWER], [CONFLICT], [LOSE_ANSWER, CONFLICT], [SLOW_DOWN] * 6, [(400, "RequestTimeout")]],
    ids=["lost", "conflict", "both", "slow-down", "request-timeout"],
)
def test_a_backup_survives_unclear_uploads(faulty_s3, name, faults):
    faulty_s3.faults = {f"PUT {name}": [*faults], f"DELETE {CLAIM}": [SLOW_DOWN]}
    back_up(faulty_s3)
    assert faulty_s3.objects == FILES and not any(faulty_s3.faults.values())


def test_a_backup_without_its_own_manifest_fails(faulty_s3):
    faulty_s3.faults["PUT manifest.json"] = [CONFLICT] * 100
    with pytest.raises(OSError, match="conflicted"):
        back_up(faulty_s3)
    faulty_s3.faults, faulty_s3.objects = {}, {}
    with pytest.raises(FileExistsError):
        back_up(faulty_s3, lambda: faulty_s3.objects.update({"manifest.json": b"other"}))


def test_a_second_backup_is_kept_out(faulty_s3):
    def second():
        with pytest.raises(AdminError, match="running or unfinished"):
            back_up(faulty_s3)
        assert CLAIM in faulty_s3.objects

    back_up(faulty_s3, second)


def test_a_failed_backup_removes_only_its_own_files(faulty_s3):
    faulty_s3.faults["PUT shard-0.rdb"] = [LOSE_ANSWER, (403, "AccessDenied")]
    with pytest.raises(OSError, match="AccessDenied"):
        back_up(faulty_s3)
    assert faulty_s3.objects == {}
    with pytest.raises(FileExistsError):
        back_up(faulty_s3, lambda: faulty_s3.objects.update({"shard-0.rdb": b"other"}))
    assert faulty_s3.objects == {"shard-0.rdb": b"other"}


@pytest.mark.slow
def test_hung_requests_are_repeated_a_few_times(faulty_s3, monkeypatch):
    monkeypatch.setenv("AWS_TIMEOUT", "1s")
    faulty_s3.faults["PUT shard-0.rdb"] = [HANG]
    back_up(faulty_s3)
    faulty_s3.faults["GET shard-0.rdb"] = [HANG, *[SLOW_DOWN] * 5]
    with local_path(f"{faulty_s3.url}/shard-0.rdb") as path:
        assert path.read_bytes() == b"keys"
    faulty_s3.faults["GET"] = [HANG] * 4
    with pytest.raises(TimeoutError):
        open_location(faulty_s3.url).entries("log")
    assert faulty_s3.faults["GET"] == [HANG]


@pytest.mark.slow
def test_only_the_failed_part_of_a_large_object_is_repeated(faulty_s3, monkeypatch):
    monkeypatch.setattr(s3, "CONDITIONAL_BYTES", 100)
    monkeypatch.setattr(s3, "PART_BYTES", 100)
    location, data = open_location(faulty_s3.url), random.Random(1).randbytes(300)
    faulty_s3.faults["PUT large"] = [None, SLOW_DOWN]
    location.create("large", io.BufferedReader(io.BytesIO(data)))
    assert faulty_s3.requests.count("PUT large") == 4
    faulty_s3.faults["GET large"], faulty_s3.requests = [None, None, SLOW_DOWN], []
    assert b"".join(location.read("large")) == data and len(faulty_s3.requests) == 4
    faulty_s3.faults["POST again"] = [None, LOSE_ANSWER, (404, "NoSuchUpload")]
    location.create("again", io.BufferedReader(io.BytesIO(data)))
    assert faulty_s3.objects["again"] == data


@pytest.mark.parametrize(
    ("fault", "attempts"),
    [
        ((403, "AccessDenied"), 1),
        ((404, "NoSuchBucket"), 1),
        ((400, "InvalidRequest"), 1),
        ((301, "PermanentRedirect"), 1),
        ((507, "XMinioStorageFull"), 1),
        ((429, "TooManyRequests"), 7),
        ((500, "InternalError"), 7),
        (LOSE_ANSWER, 7),
    ],
)
def test_only_errors_that_may_pass_are_retried(faulty_s3, fault, attempts):
    location = open_location(faulty_s3.url)
    for request, call in {
        "PUT a": lambda: location.create("a", io.BytesIO(b"x")),
        "GET a": lambda: [*location.read("a")],
        "GET": lambda: location.entries("log"),
        "DELETE a": lambda: location.delete("a"),
    }.items():
        faulty_s3.faults, faulty_s3.requests = {request: [fault] * 10}, []
        with pytest.raises(OSError) as raised:
            call()
        assert not isinstance(raised.value, FileNotFoundError | FileExistsError)
        assert faulty_s3.requests == [request] * attempts


@pytest.mark.parametrize("other", [b"", b"ab", b"abd", b"abcd"])
def test_a_name_is_taken_only_by_other_content(tmp_path, other):
    location = open_location(str(tmp_path))
    for _ in range(2):
        content = io.BytesIO(b"--abc")
        content.seek(2)
        location.create("a", content)
    with pytest.raises(FileExistsError):
        location.create("a", io.BytesIO(other))
    assert (tmp_path / "a").read_bytes() == b"abc"


def test_a_read_that_makes_progress_yields_each_byte_once(tmp_path):
    data, pauses = bytes(range(200)), []

    class Breaking(Folder):
        def read(self, name, limit=None):
            size = len(pauses) + 1
            yield from (data[start : start + size] for start in range(0, size * size, size))
            if size * size < len(data):
                raise OSError(errno.EIO, "Input/output error")

    assert b"".join(Retrying(Breaking(tmp_path), pauses.append).read("a")) == data
    assert len(pauses) > len(PAUSES_S)


def test_a_full_disk_and_a_missing_object_fail_at_once(tmp_path):
    class Full(Folder):
        def create(self, name, content):
            raise OSError(errno.ENOSPC, "No space left on device")

    location = Retrying(Full(tmp_path), lambda _: pytest.fail("it retried"))
    with pytest.raises(OSError, match="No space"):
        location.create("a", io.BytesIO())
    with pytest.raises(FileNotFoundError):
        next(location.read("a"))

"""Tests `restore --shift-ttls`."""

from __future__ import annotations

import time

import pytest

from starling.protocol.rdb.file_records import KeyRecord
from starling.protocol.rdb.records import HashRecord
from tests.support.rdb_files import DatabaseRecord, encode_file
from tests.tools.backup.helpers import at, write_rdb

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("backup")]

HOUR_MS = 3_600_000


@pytest.mark.parametrize("first", [b"session", b"small", b"large"])
def test_keys_and_fields_get_the_ttl_that_they_had_left(first, tmp_path, server, starling):
    saved_s = int(time.time()) - 86_400
    end_ms = saved_s * 1000 + HOUR_MS
    many = {b"%d" % number: bytes(range(100)) for number in range(3000)}
    keys = [
        KeyRecord(0, b"session", b"1", end_ms),
        KeyRecord(0, b"small", HashRecord({b"0": b"1", b"lasting": b"2"}, expiries={b"0": end_ms})),
        KeyRecord(0, b"large", HashRecord(many, expiries={b"0": end_ms})),
        KeyRecord(0, b"expired", b"1", saved_s * 1000 - 1),
        KeyRecord(0, b"lasting", b"1"),
    ]
    file = tmp_path / "dump.rdb"
    aux = {b"ctime": b"%d" % saved_s}
    file.write_bytes(b"".join(encode_file([DatabaseRecord(0, len(keys), 0, keys)], aux, [])))
    target = server(kind="starling")
    restore = "restore", at(target.port), file, "--shift-ttls", "--yes"

    def ttls_minutes():
        fields = (target.call("HPTTL", key, "FIELDS", 1, "0")[0] for key in ("small", "large"))
        return {round(each / 600_000) * 10 for each in (target.call("PTTL", "session"), *fields)}

    assert "Restored and verified 4 keys" in starling(*restore)
    assert (ttls_minutes(), target.call("PTTL", "lasting"), target.call("EXISTS", "expired")) == ({60}, -1, 0)

    # This is what a run leaves that was interrupted 20 minutes ago.
    target.call("DEL", *{b"session", b"small", b"large"} - {first})
    field = () if first == b"session" else ("FIELDS", 1, "0")
    target.call("HPEXPIRE" if field else "PEXPIRE", first, HOUR_MS * 2 // 3, *field)
    assert "Restored and verified 4 keys" in starling(*restore)
    assert ttls_minutes() == {40}
    starling(*restore, "--replace")
    assert ttls_minutes() == {60}


def test_a_file_without_its_time_is_refused(tmp_path, server, starling):
    file = write_rdb(tmp_path / "dump.rdb", (0, b"key", b"1"))
    output = starling("restore", at(server().port), file, "--shift-ttls", code=1)
    assert "does not say when it was written. Nothing was changed" in output

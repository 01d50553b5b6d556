"""Tests for one version of the shared state."""

from starling.cluster.core.data.shared_content import EMPTY, TOMBSTONE_BYTES_MAX, Header, Kind


def changed(content, name, value, salt=b""):
    header = Header(version=content.version + 1, salt=salt)
    return content.with_edits(header, [content.edit(Kind.USER, name, value)])


def test_the_oldest_tombstones_are_dropped_alike_on_every_member():
    names = [bytes([number]) * (TOMBSTONE_BYTES_MAX // 3) for number in range(3)]
    base = changed(changed(EMPTY, b"empty", b""), names[0], None)
    newest = changed(changed(base, names[1], None), names[2], None)
    assert [name for _, name in newest.entries] == [b"empty", *names[1:]]
    assert base.with_changes(newest.changes_since(base.version)).stamp == newest.stamp
    assert EMPTY.with_changes(newest.encoded).entries == newest.entries


def test_the_digest_depends_on_the_salt():
    assert changed(EMPTY, b"app", b"pw", b"1").stamp != changed(EMPTY, b"app", b"pw", b"2").stamp

"""The manifest of a multi-part AOF, which lists the files in the AOF directory with their order and role.

Source: https://redis.io/docs/latest/operate/oss_and_stack/management/persistence/
"""

from __future__ import annotations

import re
from dataclasses import field
from io import BytesIO
from typing import Final

from starling.protocol.integers import parse_integer
from starling.protocol.resp.inline import split_args
from starling.protocol.values import mutable, value

BASE: Final = "b"
INCREMENT: Final = "i"
HISTORY: Final = "h"
LINE_BYTES_MAX: Final = 1024

_QUOTED_NAME: Final = re.compile(rb'^file "(?:[^"\\]|\\.){0,1024}" seq ', re.MULTILINE)
_FILE_NAME: Final = re.compile(r".+\.([0-9]{1,18})\.(?:(base\.(?:rdb|aof))|incr\.aof)", re.DOTALL)
_ESCAPES: Final = {code: f"\\x{code:02x}" for code in (*range(0x20), 0x7F)} | {
    ord(character): f"\\{letter}" for character, letter in zip('\n\r\t\a\b\\"', 'nrtab\\"', strict=True)
}


class CorruptManifest(Exception):
    """The manifest is invalid. `reason` is Redis's error message.

    `line` is the one-based line number, or 0 if the error is about the whole file, and `text` is that line.
    """

    def __init__(self, reason: str, line: int = 0, text: bytes = b"") -> None:
        super().__init__(reason)
        self.reason = reason
        self.line = line
        self.text = text


@value
class AofFile:
    """One file in the manifest: its name, its sequence number, and its kind (BASE, INCREMENT or HISTORY)."""

    name: str
    sequence: int
    kind: str


@mutable
class Manifest:
    """The files of an AOF. The data is the optional base file followed by the incremental files in order.

    History files are obsolete and are waiting to be deleted.
    """

    base: AofFile | None = None
    increments: list[AofFile] = field(default_factory=list)
    history: list[AofFile] = field(default_factory=list)
    base_sequence: int = 0
    increment_sequence: int = 0

    @property
    def files(self) -> list[AofFile]:
        """The files to load, in order."""
        return [*([self.base] if self.base is not None else []), *self.increments]

    def copy(self) -> Manifest:
        """Returns a copy that can be modified while this manifest is still in effect."""
        return Manifest(
            self.base, [*self.increments], [*self.history], self.base_sequence, self.increment_sequence
        )

    def set_base(self, prefix: str, *, is_rdb: bool) -> AofFile:
        """Names, lists and returns a new base file. The previous one becomes history, to be deleted."""
        if self.base is not None:
            self.history.insert(0, AofFile(self.base.name, self.base.sequence, HISTORY))
        self.base_sequence += 1
        suffix = "rdb" if is_rdb else "aof"
        self.base = AofFile(f"{prefix}.{self.base_sequence}.base.{suffix}", self.base_sequence, BASE)
        return self.base

    def add_increment(self, prefix: str) -> AofFile:
        """Names, lists and returns a new incremental AOF file. It creates nothing on disk."""
        self.increment_sequence += 1
        added = AofFile(f"{prefix}.{self.increment_sequence}.incr.aof", self.increment_sequence, INCREMENT)
        self.increments.append(added)
        return added

    def retire_increments(self, *, keep_last: bool) -> None:
        """Marks the incremental files as history after a rewrite, except the last if `keep_last`."""
        kept = self.increments[-1:] if keep_last else []
        for each in self.increments[: len(self.increments) - len(kept)]:
            self.history.insert(0, AofFile(each.name, each.sequence, HISTORY))
        self.increments = kept

    def encode(self) -> bytes:
        """Serializes the manifest in Redis's text format."""
        base = [self.base] if self.base is not None else []
        lines = [
            f"file {_quoted(each.name)} seq {each.sequence} type {each.kind}\n"
            for each in (*base, *self.history, *self.increments)
        ]
        return "".join(lines).encode("utf-8", "surrogateescape")


def parse_manifest(data: bytes) -> Manifest:
    """Parses the content of a manifest file. Raises CorruptManifest."""
    if not data:
        raise CorruptManifest("Found an empty AOF manifest")
    manifest = Manifest()
    for number, line in enumerate(BytesIO(_QUOTED_NAME.sub(_escape_newlines, data)), 1):
        if line.startswith(b"#") and not line.startswith(b"#ile "):  # That is an entry with a changed byte.
            continue
        text = line.strip(b" \t\r\n")
        try:
            if not line.endswith(b"\n") or len(line) > LINE_BYTES_MAX:
                raise CorruptManifest("The AOF manifest file contains too long line")
            _add(manifest, _file(text))
        except CorruptManifest as error:
            raise CorruptManifest(error.reason, number, text) from None
    if manifest.base is None and any(".base." in each.name for each in manifest.history):
        raise CorruptManifest("The base file is listed as history")
    return manifest


def _escape_newlines(name: re.Match[bytes]) -> bytes:
    """Repairs a file name from an earlier Starling release, which wrote newlines unescaped."""
    return name[0].replace(b"\n", b"\\n")


def _file(text: bytes) -> AofFile:
    tokens = split_args(text)
    if tokens is None or len(tokens) < 6 or len(tokens) % 2:
        raise CorruptManifest("Invalid AOF manifest file format")
    fields = {name.lower(): value for name, value in zip(tokens[::2], tokens[1::2], strict=True)}
    name = fields.get(b"file", b"").decode("utf-8", "surrogateescape")
    sequence = parse_integer(fields.get(b"seq", b"")) or 0
    kind = fields.get(b"type", b"")[:1].decode("latin-1")
    if "/" in name or "\0" in name or "\\" in name:
        raise CorruptManifest("File can't be a path, just a filename")
    if not name or not sequence or not kind or 2 * len(fields) < len(tokens):
        raise CorruptManifest("Invalid AOF manifest file format")
    return AofFile(name, sequence, kind)


def file_named(name: str) -> AofFile | None:
    """Returns the entry that belongs to a file name, if Manifest makes such names."""
    match = _FILE_NAME.fullmatch(name)
    return AofFile(name, int(match[1]), BASE if match[2] else INCREMENT) if match else None


def _add(manifest: Manifest, found: AofFile) -> None:
    if found.kind == BASE:
        if manifest.base is not None:
            raise CorruptManifest("Found duplicate base file information")
        manifest.base = found
        manifest.base_sequence = found.sequence
    elif found.kind == HISTORY:
        manifest.history.append(found)
    elif found.kind == INCREMENT:
        if found.sequence <= manifest.increment_sequence:
            raise CorruptManifest("Found a non-monotonic sequence number")
        manifest.increments.append(found)
        manifest.increment_sequence = found.sequence
    else:
        raise CorruptManifest("Unknown AOF file type")
    # With a wrong number or type, a rewrite could reuse the name of a file that it then deletes.
    if found.kind != HISTORY and file_named(found.name) not in (None, found):
        raise CorruptManifest("The file's name does not match its sequence number or type")


def _quoted(name: str) -> str:
    if name and not any(
        character in "\\\"'" or character <= " " or character == "\x7f" for character in name
    ):
        return name
    return f'"{name.translate(_ESCAPES)}"'

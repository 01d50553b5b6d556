"""How a text is split into words."""

from __future__ import annotations

import re

from starling.cluster.store.values.signals import handle_signals

DEFAULT_STOPWORDS = frozenset((
    b"a", b"an", b"and", b"are", b"as", b"at", b"be", b"but", b"by", b"for", b"if", b"in", b"into", b"is",
    b"it", b"no", b"not", b"of", b"on", b"or", b"such", b"that", b"the", b"their", b"then", b"there",
    b"these", b"they", b"this", b"to", b"was", b"will", b"with",
))  # fmt: skip

LANGUAGES = frozenset((
    "arabic", "armenian", "basque", "catalan", "danish", "dutch", "english", "finnish", "french", "german",
    "greek", "hindi", "hungarian", "indonesian", "irish", "italian", "lithuanian", "nepali", "norwegian",
    "portuguese", "romanian", "russian", "serbian", "spanish", "swedish", "tamil", "turkish", "yiddish",
))  # fmt: skip
"""Those of Redis, except for Chinese, which needs a dictionary to find the words."""

CONTROLS = bytes([*range(32), 127])
"""These separate words even after a backslash. Redis drops them, which joins two lines' words."""
SEPARATORS = CONTROLS + b" !\"#$%&'()*+,-./:;<=>?@[]^`{|}~"
WIDE_SPACE = (
    rb"(?:\xc2[\x85\xa0]|\xe1\x9a\x80|\xe2\x80[\x80-\x8b\xa8\xa9\xaf]|\xe2\x81\x9f|\xe3\x80\x80|\xef\xbb\xbf)"
)
"""Unicode's other white space in UTF-8, with the two zero-width spaces. It separates words like CONTROLS."""

_WIDE_SPACE = re.compile(WIDE_SPACE)
_TO_SPACES = bytes.maketrans(SEPARATORS, b" " * len(SEPARATORS))
_MARK_CONTROLS = bytes.maketrans(CONTROLS, b"\1" * len(CONTROLS))
_SEPARATOR = re.compile(rb"(?<!\\)[%b]|%b" % (re.escape(SEPARATORS), WIDE_SPACE))
_PUNCTUATION = re.compile(rb"(?<!\\)[%b]" % re.escape(SEPARATORS.removeprefix(CONTROLS)))

_DOTLESS_I = "\u0131".encode()
_GREEK = re.compile(rb"[\xce\xcf]")
_UNACCENTED = str.maketrans("άέήίόύώΐΰΆΈΉΊΌΎΏ", "αεηιουωϊϋαεηιουω")

_PIECE_BYTES = 1 << 16
_MAX_DECODED_BYTES = 1 << 20
"""A longer word is folded as ASCII, because no signal handler can interrupt the conversion."""


def lowered(text: bytes) -> bytes:
    """Returns the lower case of UTF-8 text, to show or sort it. Invalid bytes stay as they are."""
    if len(text) > _MAX_DECODED_BYTES:
        pieces = range(0, len(text), _MAX_DECODED_BYTES)
        return b"".join([_lower(text[start : start + _MAX_DECODED_BYTES]) for start in pieces])
    if text.isascii():
        return text.lower()
    # lower() gives a sigma another form at the end of a word, which would keep a prefix from matching.
    lower = text.decode("utf-8", "surrogateescape").replace("\u03a3", "\u03c3").lower()
    return lower.encode("utf-8", "surrogateescape")


def folded(text: bytes) -> bytes:
    """Applies Unicode's case folding, by which tags match. A dotted capital I becomes a plain i."""
    if len(text) > _MAX_DECODED_BYTES or text.isascii():
        return lowered(text)
    folded_text = text.decode("utf-8", "surrogateescape").casefold().replace("i\u0307", "i")
    return folded_text.encode("utf-8", "surrogateescape")


def folded_words(text: bytes, is_turkish: bool) -> bytes:
    """Like folded(), but a word also matches its spelling in capitals. Greek drops its accents there, and
    only the language says which letter a capital I stands for.
    """
    if is_turkish and len(text) <= _MAX_DECODED_BYTES:
        return folded(text.replace(b"I\xcc\x87", b"i").replace(b"I", _DOTLESS_I))
    if len(text) > _MAX_DECODED_BYTES or text.isascii():
        return lowered(text)
    if _GREEK.search(text):
        text = (
            text.decode("utf-8", "surrogateescape").translate(_UNACCENTED).encode("utf-8", "surrogateescape")
        )
    return folded(text).replace(_DOTLESS_I, b"i")


def _lower(piece: bytes) -> bytes:
    handle_signals()
    return piece.lower()


def piece_end(text: bytes, start: int) -> int:
    """Returns where to cut a long text, so that it can be split a piece at a time. Only a word of about a
    megabyte is cut in two.
    """
    if len(text) - start <= _PIECE_BYTES:
        return len(text)
    separator = _SEPARATOR.search(text, start + _PIECE_BYTES, start + _MAX_DECODED_BYTES)
    return separator.end() if separator else start + _MAX_DECODED_BYTES


def words_of(piece: bytes, is_turkish: bool = False) -> list[bytes]:
    """Returns the folded words. A backslash makes the next character part of a word."""
    if not piece.isascii():
        piece = _WIDE_SPACE.sub(b"\n", piece)
    if piece.find(b"\\") < 0:
        return folded_words(piece.translate(_TO_SPACES), is_turkish).split()
    # Meanwhile, byte 0 stands for an escaped backslash, and byte 1 for a separator.
    marked = folded_words(piece, is_turkish).translate(_MARK_CONTROLS).replace(b"\\\\", b"\0")
    marked = _PUNCTUATION.sub(b"\1", marked).translate(None, b"\\")
    return list(filter(None, marked.replace(b"\0", b"\\").split(b"\1")))

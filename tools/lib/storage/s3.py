"""A location in S3-compatible object storage, which the AWS_* environment variables configure."""

from __future__ import annotations

import errno
import io
import os
import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import timedelta
from functools import partial
from itertools import chain, islice
from pathlib import Path
from typing import TYPE_CHECKING, BinaryIO

from obstore.exceptions import AlreadyExistsError, BaseError, GenericError
from obstore.store import S3Store

from starling.tools.lib.errors import AdminError
from starling.tools.lib.storage.interface import Entry, RefusedError

if TYPE_CHECKING:
    from obstore.store import ClientConfig, RetryConfig, S3Config

CONDITIONAL_BYTES = 32 << 20
"""Of two writers of an object up to this size, exactly one succeeds. A larger one needs a unique name."""
PART_BYTES = 8 << 20
_PARTS_MAX = 10_000
_PARTS_AT_ONCE = 3
_REQUEST_TIMEOUT = "25s"
_PART_RETRIES: RetryConfig = {
    "max_retries": 6,
    "backoff": {"init_backoff": timedelta(seconds=0.25)},
    "retry_timeout": timedelta(minutes=3),  # It counts from the first attempt, so it must outlast one.
}
"""`Retrying` repeats whole calls. Within a large object, obstore first repeats the part that has failed."""
_PASSING_STATUSES = (408, 409, 429, 499)
_PASSING_CODES = re.compile(r"<Code>(RequestTimeout|IncompleteBody|BadDigest|NoSuchUpload|[\w.]*Throttl\w*)<")
_SENT_VARIABLE = re.compile(r"AWS_\w*(ACCESS_KEY|KEY_ID|TOKEN|REGION)")
_SECRET_VARIABLE = re.compile(r"AWS_\w*(SECRET_ACCESS_KEY|TOKEN|KEY_BASE64)")


class Bucket:
    """The objects under the prefix of an s3://BUCKET/PREFIX URL. Raises AdminError for invalid settings."""

    def __init__(self, url: str) -> None:
        self._url = url.rstrip("/")
        if not (parts := re.fullmatch(r"s3://([\w.-]+)(?:/([^/?][^?]*))?", self._url)):
            # The URL is not shown, because it may have a password.
            raise AdminError("the URL must be s3://BUCKET/PREFIX; AWS_* variables give all other settings")
        _check_environment()
        endpoints = (value for name, value in os.environ.items() if name.startswith("AWS_ENDPOINT"))
        options: ClientConfig = {
            "timeout": os.environ.get("AWS_TIMEOUT", _REQUEST_TIMEOUT),
            "allow_http": any(each.startswith("http://") for each in endpoints),
        }
        # A bucket with Object Lock refuses an upload without a checksum, and some older stores one with it.
        has_checksums = os.environ.get("AWS_REQUEST_CHECKSUM_CALCULATION", "").lower() != "when_required"
        config: S3Config = {"checksum_algorithm": "SHA256"} if has_checksums else {}
        config["disable_bulk_delete"] = True  # Some stores lack it, and we delete one object at a time.
        try:
            if authority := os.environ.get("AWS_CA_BUNDLE"):
                options["root_certificate"] = Path(authority).read_bytes()
            store = partial(S3Store, parts[1], prefix=parts[2], config=config, client_options=options)
            self._store = store(retry_config={"max_retries": 0})
            self._part_store = store(retry_config=_PART_RETRIES)
        except (BaseError, ValueError, OSError) as error:
            raise AdminError(f"cannot use {self}: {_reason(error)}") from None

    def __str__(self) -> str:
        return self._url

    def create(self, name: str, content: BinaryIO) -> None:
        is_in_memory = isinstance(content, io.BytesIO)  # A segment needs the condition at any size.
        start = content.read(-1 if is_in_memory else CONDITIONAL_BYTES + 1)
        if is_in_memory or len(start) <= CONDITIONAL_BYTES:
            with self._translating(name), suppress(AlreadyExistsError):
                self._store.put(name, start, mode="create", use_multipart=False)
                return
            raise FileExistsError(errno.EEXIST, "the object exists", f"{self}/{name}")
        with suppress(FileNotFoundError):  # obstore has no condition for an upload in parts.
            next(self.read(name, 1), None)
            raise FileExistsError(errno.EEXIST, "the object exists", f"{self}/{name}")
        size = 0
        if content.seekable():
            position, size = content.tell(), content.seek(0, os.SEEK_END)
            content.seek(position)
        failures: list[BaseException] = []

        def chunks() -> Iterator[bytes]:
            try:
                yield start
                yield from iter(lambda: content.read(PART_BYTES), b"")
            except (Exception, KeyboardInterrupt) as error:
                failures.append(error)
                raise

        try:
            with self._translating(name):
                part_bytes = max(PART_BYTES, size // _PARTS_MAX + 1)
                self._part_store.put(name, chunks(), chunk_size=part_bytes, max_concurrency=_PARTS_AT_ONCE)
        finally:
            if failures:  # obstore turns them into errors of its own.
                raise failures[0]

    def read(self, name: str, limit: int | None = None) -> Iterator[bytes]:
        """One request per part keeps the timeout independent of the object's size and the reader's speed."""
        position, end = 0, 1 << 63 if limit is None else limit
        while position < end:
            with self._translating(name):
                try:
                    part = (self._part_store if position else self._store).get(
                        name, options={"range": (position, min(end, position + PART_BYTES))}
                    )
                except BaseError as error:
                    if not position and "<Code>InvalidRange<" in str(error):
                        return  # The object is empty.
                    raise
                end = min(end, part.meta["size"])
                chunk = bytes(part.bytes())
            position += len(chunk)
            yield chunk

    def entries(self, folder: str, after: str = "", limit: int | None = None) -> dict[str, Entry]:
        with self._translating(folder):
            pages = self._store.list(folder, offset=f"{folder}/{after}" if after else None, chunk_size=1000)
            return {
                each["path"].removeprefix(f"{folder}/"): Entry(each["size"], each["e_tag"] or "")
                for each in islice(chain.from_iterable(pages), limit)
            }

    def delete(self, name: str) -> None:
        with suppress(FileNotFoundError), self._translating(name):
            self._store.delete(name)

    @contextmanager
    def _translating(self, name: str) -> Iterator[None]:
        try:
            yield
        except (BaseError, OSError, ValueError) as error:
            # A missing bucket, or a server that is no object store, also answers with 404.
            if isinstance(error, FileNotFoundError) and "<Code>NoSuchKey<" in str(error):
                raise FileNotFoundError(errno.ENOENT, "no such object", f"{self}/{name}") from None
            raise _error_type(error)(f"{self}/{name}: {_reason(error)}") from None


def _check_environment() -> None:
    """obstore panics on these values at its first request."""
    for name, value in os.environ.items():
        if name.startswith("AWS_ENDPOINT") and not re.fullmatch(
            r"https?://[\w.:\[\]-]+(/[\w./-]*)?", value, re.A
        ):
            raise AdminError(f"{name} must be a URL such as https://HOST:PORT")
        if _SENT_VARIABLE.fullmatch(name) and not re.fullmatch(r"[!-~]*", value):
            raise AdminError(f"{name} has a space, a line break or another invalid character")


def _error_type(error: Exception) -> type[OSError]:
    """obstore has one type for most failures, and gives their HTTP status and S3 code only in its message."""
    text = str(error)
    if _PASSING_CODES.search(text):
        return OSError
    if found := re.search(r"status code: (\d{3})", text):
        status = int(found[1])
        is_passing = status in _PASSING_STATUSES or (status >= 500 and status not in (501, 507))
        return OSError if is_passing else RefusedError
    if not isinstance(error, GenericError) or re.search("InvalidCertificate|BareRedirect", text):
        return RefusedError
    return TimeoutError if re.search("TimedOut|kind: Timeout", text) else OSError


def _reason(error: Exception) -> str:
    """Returns the gist of obstore's message. The whole may quote the signed request and its token."""
    text, _, details = str(error).partition("Debug source:")
    if code := re.search(r"<Code>(.*?)</Code>(?:\s*<Message>(.*?)</Message>)?", text, re.DOTALL):
        text = f"{code[2] or 'refused'} ({code[1]})"
    else:
        text = re.sub(r"Generic \w+ error: | in [\d.]+.?s\b.*?(?= - )", "", text.partition("<")[0]).strip()
        if cause := re.search(r'(?:message|error): "(.*?)"|(TimedOut|InvalidCertificate)', details):
            text += f": {cause[1] or cause[2]}"
    for name, value in os.environ.items():
        if value and _SECRET_VARIABLE.fullmatch(name):
            text = text.replace(value, "***")
    return " ".join(re.sub(r"//[^/\s]*@", "//", text).split())[:400]

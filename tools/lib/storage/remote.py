"""Backups in object storage. Their files pass through $TMPDIR, since checking them needs random access."""

from __future__ import annotations

import io
import secrets
import shutil
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory

from rich.filesize import decimal

from starling.tools.lib.console.output import out
from starling.tools.lib.console.stages import Stage
from starling.tools.lib.errors import AdminError
from starling.tools.lib.files.temporary import TemporarySpaceError, temporary_space
from starling.tools.lib.storage import manifest
from starling.tools.lib.storage.folder import shard_file_name
from starling.tools.lib.storage.locations import ARCHIVE_NAME, Location, exists, is_url, open_location

_CLAIM = f"{manifest.NAME}.partial"
_FILES = "the backup's files"


@contextmanager
def uploading(location: Location) -> Iterator[Path]:
    """Yields a folder to write a backup to, and then uploads that. Raises AdminError or OSError."""
    _require_unused(location)
    try:
        # This keeps a second backup out, and shows before any snapshot whether we may write.
        # The random content distinguishes our own claim from another's after a lost answer.
        location.create(_CLAIM, io.BytesIO(secrets.token_hex(16).encode()))
    except FileExistsError:
        raise AdminError(f"{location} holds a running or unfinished backup; choose another prefix") from None
    try:
        _require_unused(location)
        with _temporary_folder() as folder:
            yield folder
            _upload(folder, location)
    finally:
        with suppress(OSError):
            location.delete(_CLAIM)


def _require_unused(location: Location) -> None:
    held = {ARCHIVE_NAME: "an archive", manifest.NAME: "a backup", shard_file_name(0): "files of a backup"}
    for name, what in held.items():
        if exists(location, name):
            raise AdminError(f"{location} already holds {what}; choose another prefix")


def _upload(folder: Path, location: Location) -> None:
    paths = sorted(path for path in folder.iterdir() if path.name != manifest.NAME)
    stored = []
    with ExitStack() as stack:
        files = [stack.enter_context(path.open("rb")) for path in paths]
        try:
            with Stage(out, "uploading", sum(path.stat().st_size for path in paths)) as stage:
                stage.done_bytes = lambda: sum(file.tell() for file in files)
                for path, file in zip(paths, files, strict=True):
                    stored.append(path.name)  # An upload that fails may have been stored all the same.
                    location.create(path.name, file)
        except BaseException as error:
            if isinstance(error, FileExistsError):
                stored.pop()  # That object is not ours.
            with suppress(OSError):
                for name in stored:
                    location.delete(name)
            raise
        # The files stay if this fails, since the manifest may have been stored all the same.
        location.create(manifest.NAME, stack.enter_context((folder / manifest.NAME).open("rb")))


@contextmanager
def local_path(source: str) -> Iterator[Path]:
    """Yields a path as it is, and for a URL the path of a temporary copy of that backup or RDB file."""
    if not is_url(source):
        yield Path(source)
        return
    is_file = source.endswith((".rdb", ".rdb.gz"))
    url, _, name = source.rpartition("/") if is_file else (source.removesuffix(f"/{manifest.NAME}"), "", "")
    location = open_location(url)
    with _temporary_folder() as folder:
        try:
            _download(location, folder, name)
            yield folder / name
        except AdminError as error:
            if str(folder) not in str(error):
                raise
            raise AdminError(str(error).replace(str(folder), str(location))) from error


def _download(location: Location, folder: Path, only: str) -> None:
    """Leaves it to the restore to report the files that a backup lacks."""
    names, total_bytes = [only], None
    if not only or only.startswith("shard-"):
        _fetch(location, folder / manifest.NAME)
    if not only:
        if not (folder / manifest.NAME).exists():
            return
        content = manifest.read_manifest(folder / manifest.NAME)
        names = [each.file for each in content.shards] + [manifest.SHARED_NAME] * bool(content.shared_sha256)
        total_bytes = sum(each.bytes for each in content.shards)
        if total_bytes > shutil.disk_usage(folder).free:
            raise TemporarySpaceError(_FILES, str(folder.parent), f"they need {decimal(total_bytes)}")
    with Stage(out, "downloading", total_bytes) as stage:
        stage.done_bytes = lambda: sum(path.stat().st_size for path in folder.iterdir())
        for name in names:
            _fetch(location, folder / name)


def _fetch(location: Location, path: Path) -> None:
    with suppress(FileNotFoundError):
        for chunk in location.read(path.name):
            with temporary_space(_FILES), path.open("ab") as file:
                file.write(chunk)


@contextmanager
def _temporary_folder() -> Iterator[Path]:
    with temporary_space(_FILES):
        folder = TemporaryDirectory(prefix="starling-backup-")
    with folder as name:
        yield Path(name)

"""The AOF directory: a base file, incremental files, and the manifest that lists them.

The set of files changes only by replacing the manifest atomically. New files are created before the manifest
lists them, and old files are deleted after it stops needing them. A crash at any point therefore leaves a
manifest whose files all exist.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from dataclasses import replace
from itertools import count

from starling.cluster.node.runtime.errors import RESOURCE_ERRORS, error_text
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import Files
from starling.cluster.spec.options import ServerOptions
from starling.protocol.aof_manifest import BASE, AofFile, CorruptManifest, Manifest, parse_manifest


class AofFolderError(Exception):
    """The AOF directory cannot be used. Nothing in it has been modified."""


def kept_name(files: Files, name: str) -> str:
    """Returns a free name under which to keep a file that was not loaded. Raises OSError."""
    names = (f"{name}.kept-{number}" for number in count(1))
    return next(each for each in names if files.size_bytes(each) is None)


class AofFolder:
    """Manages the AOF directory. `manifest` mirrors the file on disk. Its writes wait for fsyncs."""

    def __init__(self, files: Files, log: Log, options: ServerOptions) -> None:
        self.files = files
        self.manifest = Manifest()
        self.retained: set[str] = set()
        """The history files that stay for partial resyncs."""
        self.has_released_files = False
        """Whether such a file has become obsolete since the last attempt to delete any."""
        self.must_keep = False
        """Whether the files may have writes that memory lacks, so that a new AOF must not delete them."""
        self.is_outdated = False
        """Whether this node has changed its data, or begun a new AOF, since it left the files unloaded."""
        self.is_lost = False
        """Whether the files have been deleted, replaced or hidden while they were in use."""
        self.is_gone = False
        """Whether even `dir` has been deleted, so that there is no place for new files."""
        self._deleting: list[AofFile] = []
        self._log = log
        self._options = options

    @property
    def prefix(self) -> str:
        """The common prefix of the AOF file names (`appendfilename`)."""
        return self._options.appendfilename

    @property
    def temporary(self) -> str:
        """The name of a rewrite's incremental file. Servers with other prefixes may share the directory."""
        return f"temp-{self.prefix}.incr"

    def path(self, name: str) -> str:
        """Returns the path of a file in the AOF directory."""
        return f"{self._options.appenddirname}/{name}"

    @property
    def manifest_path(self) -> str:
        return self.path(f"{self.prefix}.manifest")

    def exists_in(self, directory: str) -> bool:
        """Whether that directory has an AOF with this node's prefix. Raises OSError."""
        return self.files.size_bytes(f"{directory}/{self.prefix}.manifest") is not None

    def read_manifest(self) -> None:
        """Reads the manifest, if there is one. Raises AofFolderError or OSError."""
        data = self.files.read(self.manifest_path)
        if data is not None:
            self.manifest = self._parsed(data)
            self._correct_base_suffix()

    def _correct_base_suffix(self) -> None:
        """Earlier releases listed the wrong suffix if `aof-use-rdb-preamble` changed during a rewrite."""
        manifest, base = self.manifest.copy(), self.manifest.base
        if base is None or self.files.size_bytes(self.path(base.name)) is not None:
            return
        stem, _, suffix = base.name.rpartition(".base.")
        name = f"{stem}.base.{'aof' if suffix == 'rdb' else 'rdb'}"
        if self.files.size_bytes(self.path(name)) is not None:
            self._log("warning", f"The AOF manifest lists {base.name} instead of {name}. Correcting it.")
            manifest.base = AofFile(name, base.sequence, BASE)
            self.persist(manifest)

    def read(self) -> None:
        """Reads the manifest, and moves in an AOF from before Redis 7.0. Raises AofFolderError or OSError."""
        self.read_manifest()
        if self.is_old_style():
            self._adopt_old_style()

    def _parsed(self, data: bytes) -> Manifest:
        try:
            return parse_manifest(data)
        except CorruptManifest as error:
            self._log("warning", "*** FATAL AOF MANIFEST FILE ERROR ***")
            if error.line:
                self._log("warning", f"Reading the manifest file, at line {error.line}")
                self._log("warning", f">>> '{error.text.decode(errors='replace')}'")
            raise AofFolderError(error.reason) from error

    def is_old_style(self) -> bool:
        """Whether a single-file AOF from before Redis 7.0 must be moved into the AOF directory. That is so if
        the file exists, and the manifest is missing or was left by a crash during an earlier move.
        """
        manifest = self.manifest
        if self.files.size_bytes(self.prefix) is None:
            return False
        if not manifest.files:
            return True
        only = manifest.files[0].name if len(manifest.files) == 1 else ""
        return only == self.prefix and self.files.size_bytes(self.path(only)) is None

    def _adopt_old_style(self) -> None:
        self.make()
        self.persist(Manifest(AofFile(self.prefix, 1, BASE), base_sequence=1))
        self.files.rename(self.prefix, self.path(self.prefix))
        self._log(
            "notice",
            f"Successfully migrated an old-style AOF configuration ({self.prefix}) into the AOF directory "
            f"({self._options.appenddirname}).",
        )

    def make(self) -> None:
        """Creates the directory unless it exists. Its first manifest makes it durable. Raises OSError."""
        self.files.make_folder(self._options.appenddirname, durable=False)

    def take_over(self) -> None:
        """Prepares a new AOF in the place of a lost one. A whole AOF that is there now will be kept, because
        it may be a backup. Raises OSError.
        """
        if not self.is_lost:
            return
        try:
            self.files.enter(self._options.dir)  # The name may stand for another directory by now.
        except FileNotFoundError as error:
            self.is_gone = True
            raise OSError(error.errno, f"{self._options.dir} is gone, so create it again") from error
        ours, self.is_gone = self.manifest, False
        with contextlib.suppress(AofFolderError):
            self.read_manifest()
        found, size_bytes = self.manifest, self.files.size_bytes
        found.base_sequence = max(found.base_sequence, ours.base_sequence)
        found.increment_sequence = max(found.increment_sequence, ours.increment_sequence)
        self.must_keep = all(size_bytes(self.path(each.name)) is not None for each in found.files)

    def next_manifest(self) -> Manifest:
        """Returns the manifest to add a base file to. It omits unloaded files, so they are never deleted."""
        manifest = self.manifest.copy()
        return replace(manifest, base=None, increments=[]) if self.must_keep else manifest

    def replaced(self, manifest: Manifest) -> None:
        """Called when write_rewritten() has succeeded."""
        if self.must_keep:
            self._log(
                "warning",
                f"The previous AOF files are kept, and listed in the last {self.manifest_path}.kept-*. "
                "Delete them if you do not need them.",
            )
        self.manifest, self.must_keep, self.is_lost = manifest, False, False

    def sync(self) -> None:
        """Fsyncs the directory, as a killed process may not have after a new manifest. Raises OSError."""
        self.files.sync_folder(self._options.appenddirname)

    def unused(self, add: Callable[[], AofFile]) -> AofFile:
        """Calls `add` until it names a file that is missing or empty, and returns that. A file with data is
        from an unfinished rewrite or has lost its manifest, and must be neither replayed nor overwritten.
        Raises OSError.
        """
        while self.files.size_bytes(self.path((file := add()).name)):
            self._log("warning", f"Ignoring {file.name}, which is not in the AOF manifest")
        return file

    def persist(self, manifest: Manifest) -> None:
        """Writes a new manifest atomically. Raises OSError."""
        self._write(manifest)
        self.manifest = manifest

    def write_rewritten(self, manifest: Manifest) -> None:
        """Names a rewrite's incremental file, and writes its manifest. Runs on a thread. Raises OSError."""
        temporary = self.path(self.temporary)
        for each in manifest.increments:
            if self.files.size_bytes(temporary) is not None:
                self.files.rename(temporary, self.path(each.name), durable=False)
            self.size_bytes(each)  # A missing file must not be listed.
            self.sync()
        if self.must_keep:
            self.files.write_atomically(kept_name(self.files, self.manifest_path), self.manifest.encode())
        self._write(manifest)

    def may_have(self, manifest: Manifest) -> bool:
        """Returns whether a manifest may be in place although writing it has failed."""
        try:
            return self.files.read(self.manifest_path) == manifest.encode()
        except RESOURCE_ERRORS:
            return True

    def _write(self, manifest: Manifest) -> None:
        if self.files.size_bytes(self.manifest_path) is None:
            self.files.sync_folder(".")
        self.files.write_atomically(self.manifest_path, manifest.encode())

    def size_bytes(self, file: AofFile) -> int:
        """Returns the size of an AOF file. Raises OSError, including FileNotFoundError."""
        size = self.files.size_bytes(self.path(file.name))
        if size is None:
            raise FileNotFoundError(2, "No such file or directory", file.name)
        return size

    def total_bytes(self) -> int:
        """Returns the size of the listed files, as far as they exist. Raises OSError."""
        return sum(self.files.size_bytes(self.path(each.name)) or 0 for each in self.manifest.files)

    def retain(self, names: set[str]) -> None:
        self.has_released_files |= not self.retained <= names
        self.retained = names

    def free_history(self) -> bool:
        """Deletes the history files without a new manifest, which a full disk could not store. Returns
        whether that has freed any space.
        """
        has_freed = False
        for each in () if self._options.aof_disable_auto_gc else self.manifest.history:
            with contextlib.suppress(*RESOURCE_ERRORS):
                if self.files.size_bytes(self.path(each.name)):
                    self.files.remove(self.path(each.name), frees_now=True)
                    has_freed = True
        return has_freed

    def delete_history(self) -> None:
        """Deletes the files that a rewrite has made obsolete. Failures are retried on the next call."""
        if work := self.history_deletion():
            try:
                self.sync()
                work()
            except RESOURCE_ERRORS as error:
                self.history_deleted(error_text(error))
            else:
                self.history_deleted("")

    def history_deletion(self) -> Callable[[], None] | None:
        """Returns the work of deleting obsolete files, if any. Pass its outcome to history_deleted()."""
        self.has_released_files = False
        history = self._deleting = [each for each in self.manifest.history if each.name not in self.retained]
        if not history or self._options.aof_disable_auto_gc:
            return None
        kept = self.manifest.copy()
        kept.history = [each for each in kept.history if each not in history]
        for each in history:
            self._log("notice", f"Removing the history file {each.name} in the background")

        def work() -> None:
            for each in history:  # The next measurement of the free space must find them gone.
                self.files.remove(self.path(each.name), frees_now=True)
            self._write(kept)

        return work

    def history_deleted(self, failure: str) -> None:
        if not failure:
            self.manifest.history = [each for each in self.manifest.history if each not in self._deleting]
        else:
            self._log("warning", f"Error removing a history file of the AOF: {failure}")

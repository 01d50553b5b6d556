"""The AOF directory: a base file, incremental files, and the manifest that lists them.

The set of files changes only by replacing the manifest atomically. New files are created before the manifest
lists them, and old files are deleted after it stops needing them. A crash at any point therefore leaves a
manifest whose files all exist.
"""

from __future__ import annotations

import contextlib

from starling.cluster.node.runtime.errors import RESOURCE_ERRORS, error_text
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import Files
from starling.cluster.spec.options import ServerOptions
from starling.protocol.aof_manifest import BASE, AofFile, CorruptManifest, Manifest, parse_manifest

TEMPORARY_INCREMENT = "temp-appendonly.aof.incr"


class AofFolderError(Exception):
    """The AOF directory cannot be used. Nothing in it has been modified."""


class AofFolder:
    """Manages the AOF directory. `manifest` mirrors the file on disk; change it only through persist()."""

    def __init__(self, files: Files, log: Log, options: ServerOptions) -> None:
        self.files = files
        self.manifest = Manifest()
        self._log = log
        self._options = options
        self._rejected: Manifest | None = None
        """A new manifest whose write failed but which may have reached the disk anyway, or None. repair()
        undoes that write.
        """

    @property
    def prefix(self) -> str:
        """The common prefix of the AOF file names (`appendfilename`)."""
        return self._options.appendfilename

    def path(self, name: str) -> str:
        """Returns the path of a file in the AOF directory."""
        return f"{self._options.appenddirname}/{name}"

    def read_manifest(self) -> None:
        """Reads the manifest, if there is one. Raises AofFolderError or OSError."""
        data = self.files.read(self.path(f"{self.prefix}.manifest"))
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
        if self._is_old_style():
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

    def _is_old_style(self) -> bool:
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
        """Creates the directory unless it exists. Raises OSError."""
        self.files.make_folder(self._options.appenddirname)

    def persist(self, manifest: Manifest) -> None:
        """Writes a new manifest atomically. On OSError the old one remains in effect."""
        try:
            self._write(manifest)
        except RESOURCE_ERRORS:
            self._rejected = manifest
            self.repair()
            raise
        self.manifest = manifest

    def repair(self) -> None:
        """Puts the previous AOF manifest back on disk after writing a new one has failed. Errors are ignored;
        the cron retries until the repair succeeds.

        A write can fail at its last step, the directory fsync, when the new manifest is already in place. The
        node keeps appending to the old AOF file, which the new manifest may not list. Without the repair, a
        restart would lose those writes.
        """
        if self._rejected is None:
            return
        # The caller of persist() has already logged the failure.
        with contextlib.suppress(*RESOURCE_ERRORS):
            path = self.path(f"{self.prefix}.manifest")
            if self.manifest.files:
                self._write(self.manifest)
            elif self.files.read(path) == self._rejected.encode():
                self.files.remove(path)
            self._rejected = None

    def _write(self, manifest: Manifest) -> None:
        self.files.write_atomically(self.path(f"{self.prefix}.manifest"), manifest.encode())
        self._rejected = None

    def size_bytes(self, file: AofFile) -> int:
        """Returns the size of an AOF file. Raises OSError, including FileNotFoundError."""
        size = self.files.size_bytes(self.path(file.name))
        if size is None:
            raise FileNotFoundError(2, "No such file or directory", file.name)
        return size

    def delete_history(self) -> None:
        """Deletes the files that a rewrite has made obsolete. Failures are retried on the next call."""
        if not self.manifest.history or self._options.aof_disable_auto_gc:
            return
        kept = self.manifest.copy()
        kept.history.clear()
        try:
            for each in self.manifest.history:
                self._log("notice", f"Removing the history file {each.name} in the background")
                self.files.remove(self.path(each.name))
            self.persist(kept)
        except RESOURCE_ERRORS as error:
            self._log("warning", f"Error removing a history file of the AOF: {error_text(error)}")

"""Reads a running node's configuration again, to find out what it would start with now."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from copy import copy
from pathlib import Path
from typing import NamedTuple

from starling.cluster.node.config import file as config_file
from starling.cluster.node.config.acl_file import is_empty
from starling.cluster.node.config.file import CommandLine, ConfigError, UnreadableConfigError
from starling.cluster.node.config.secret_sources import load_secrets
from starling.cluster.node.config.text_files import matching_paths, read_text_file
from starling.cluster.spec.options import SECRET_FILES, OptionError, ServerOptions


class Configuration(NamedTuple):
    options: ServerOptions
    acl_text: str


def _paths(pattern: Path) -> list[Path]:
    return [*map(Path, matching_paths(str(pattern)))]


def _read_files(pattern: Path) -> str:
    paths = _paths(pattern)
    if not all(map(Path.is_file, paths)):  # A pipe would block, or look empty.
        raise OSError(0, "it is missing, or not a regular file")
    return "\n".join(map(read_text_file, paths))


class ConfigSources:
    """`started` has the directives as the node read them, in the working directory `folder`."""

    def __init__(
        self,
        started: ServerOptions,
        line: CommandLine,
        folder: str,
        environment: Mapping[str, str],
        read: Callable[[Path], str] = _read_files,
    ) -> None:
        self.started = started.snapshot()
        self._line = line
        self._folder = Path(folder)
        self._environment = environment
        self._read = read
        self._flags = line.directives()
        self._last: Configuration | None = None
        self._texts: dict[Path, str] = {}

    def for_another_reader(self) -> ConfigSources | None:
        """Returns a copy with its own cache, so that no reader affects when another one notices an edit.
        Returns None for standard input, and for the pipe of a shell's `<(...)`.
        """
        is_pipe = Path(self._line.path).parent.name == "fd" or self._line.path in ("/dev/stdin", "/dev/null")
        return None if self._line.reads_stdin or is_pipe else copy(self)

    def is_in_files(self, name: str) -> bool:
        """Whether a directive comes from the files, and not from a flag or the environment."""
        is_variable = self.started.is_external(name) and not self.started.value(SECRET_FILES[name])
        return not (is_variable or name in self._flags)

    def read(self) -> Configuration:
        """Returns the same object while no file has changed. Raises OSError, also for an invalid file, with a
        text that holds no secret.
        """
        if self._line.reads_stdin:
            raise OSError(0, "standard input cannot be read again")
        last, self._last = self._last, None
        self._last = last if last is not None and self._is_unchanged() else self._parse()
        return self._last

    def _is_unchanged(self) -> bool:
        try:
            return all(self._read(path) == text for path, text in self._texts.items())
        except OSError:
            return False

    def file_options(self) -> ServerOptions:
        """Returns only what the config file and its includes say. Raises OSError."""
        self._last = None
        return self._parse(has_only_files=True).options

    def _parse(self, *, has_only_files: bool = False) -> Configuration:
        options, folders, self._texts = ServerOptions(), [str(self._folder)], {}

        def read(name: str) -> str:
            if not name:
                return ""
            path = Path(*folders, name)
            try:
                self._texts[path] = self._read(path)
            except OSError as error:
                raise UnreadableConfigError(f"{path}: {error.strerror}") from error
            return self._texts[path]

        try:
            arguments, acl_text = "" if has_only_files else self._line.lines, ""
            config_file.load(options, read(self._line.path), read, folders.append, arguments=arguments)
            if not has_only_files:
                load_secrets(options, self._environment, read)
                acl_text = read(options.aclfile)
                if options.aclfile and is_empty(acl_text):  # No node starts with it, so it is no edit.
                    raise UnreadableConfigError(f"{options.aclfile}: it defines no user")
        except ConfigError as error:
            raise OSError(0, f"{error.where} of {self._line.path or 'the flags'} is invalid") from None
        except OptionError:
            raise OSError(0, "a password file is empty or invalid") from None
        except UnreadableConfigError as error:
            raise OSError(0, str(error)) from None
        if self._folder.is_absolute():
            options.dir = os.path.realpath(Path(*folders))  # As CONFIG GET shows it.
        return Configuration(options, acl_text)

    def are_older_than(self, path: str) -> bool:
        """Whether all files were last written before this one, as far as that can be found out."""
        try:
            self.read()
            written_ns = Path(path).stat().st_mtime_ns
            return all(each.stat().st_mtime_ns < written_ns for one in self._texts for each in _paths(one))
        except OSError:
            return False

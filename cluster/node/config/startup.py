"""Reads a node's configuration from its config files, standard input, command line and environment."""

from __future__ import annotations

import os
import sys
from pathlib import Path

from starling.cluster.node.config import file as config_file
from starling.cluster.node.config.file import CommandLine, ConfigError, UnreadableConfigError
from starling.cluster.node.config.secret_sources import load_secrets
from starling.cluster.node.config.text_files import NotTextError, decode_text, matching_paths, read_text_file
from starling.cluster.spec.options import OptionError, ServerOptions


def load_options(options: ServerOptions, line: CommandLine, config_path: str) -> list[str]:
    """Fills `options`, enters `dir` and returns warnings. Raises ConfigError or UnreadableConfigError."""
    if line.mistake:
        raise ConfigError(config_file.fatal(line.mistake))
    parts = []
    if config_path:
        parts.append(_read_config_files(config_path))
    if line.reads_stdin:
        try:
            parts.append(decode_text(sys.stdin.buffer.read()))
        except NotTextError as error:
            raise UnreadableConfigError(
                f"Fatal error, can't read config from stdin: {error.strerror}"
            ) from error
    text, path = "\n".join(parts), "" if line.reads_stdin else config_path
    config_file.load(
        options, text, _read_config_files, os.chdir, arguments=line.lines, path=path, expand=matching_paths
    )
    options.set("dir", [str(Path.cwd())])
    try:
        return load_secrets(options, os.environ, read_text_file)
    except OptionError as error:
        raise ConfigError(config_file.fatal(str(error))) from error


def _read_config_files(pattern: str) -> str:
    """Reads one file, or all that match a glob pattern, which may be none. Raises UnreadableConfigError."""
    texts = []
    for path in matching_paths(pattern):
        try:
            texts.append(read_text_file(path))
        except OSError as error:
            raise UnreadableConfigError(
                f"Fatal error, can't open config file '{path}': {error.strerror}"
            ) from error
    return "\n".join(texts)

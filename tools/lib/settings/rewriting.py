"""Decides whether a server still starts after CONFIG REWRITE, and sends that command only then.

A rewrite copies all modules and users into the main config file. If a flag or an included file has them too,
the server refuses to start. Redis and Valkey reveal neither, so their rewrite must have nothing to copy.
Only on their own host can the file itself be read.
"""

from __future__ import annotations

import re
from contextlib import suppress
from pathlib import Path

from starling.tools.lib.client.connection import Client, ServerError, config, info, is_loopback
from starling.tools.lib.settings.state import read_settings

NO_CONFIG_FILE = "it has no config file"
_BUILT_IN_MODULES = {"vectorset", "lua"}
_FILE_BYTES_MAX = 16 << 20
_INCLUDE = re.compile(rb"(?im)^[ \t]*include\s")


def rewrite_obstacle(client: Client, *, is_forced: bool = False, is_requested: bool = False) -> str:
    """Says why the config file must stay as it is, or returns "". It sends only read commands.

    If the operator has requested a save, the default user alone is an obstacle only if the file is seen to
    have an include, since every server has that user.
    """
    server: dict[str, str] = {}
    try:
        server = info(client, "server")
        if not server.get("config_file"):
            return NO_CONFIG_FILE
        copied = "" if is_forced else _copied_lines(client, server, is_requested=is_requested)
    except ServerError as error:
        if error.code not in ("NOPERM", "ERR"):  # ACL may be disabled by rename-command.
            raise
        is_doubtful = not is_requested or _INCLUDE.search(_main_file(client, server.get("config_file", "")))
        copied = "modules or users" if is_doubtful and not is_forced else ""
    return copied and (
        f"after CONFIG REWRITE it would not start if a flag or an included file has its {copied}; "
        "if none does, pass --rewrite-config"
    )


def save_config(client: Client, *, is_forced: bool = False) -> str:
    """Rewrites the config file unless there is an obstacle. Returns why it is not saved, or ""."""
    try:
        if not (obstacle := rewrite_obstacle(client, is_forced=is_forced)):
            client.call("CONFIG", "REWRITE")
    except ServerError as error:
        if error.code == "BUSY":
            raise
        return error.reply
    return obstacle


def _copied_lines(client: Client, server: dict[str, str], *, is_requested: bool) -> str:
    """Names what a rewrite may define for a second time."""
    if "starling_version" in server:
        files = read_settings(client).files
        if not (files and files.has_includes) or files.acl_file:
            return ""
        return "users" if files.lists_users or not is_requested else ""
    version = tuple(map(int, server["redis_version"].split(".")[:2]))
    if version < (7, 0):
        return ""  # It does not write modules, and accepts a user twice.
    if {*re.findall(r"module:name=([^,]+)", client.text("INFO", "modules"))} - _BUILT_IN_MODULES:
        return "modules or users"
    if config(client, "aclfile"):
        return ""
    text = _main_file(client, server["config_file"])
    # The server has started, so nothing else defines the users of its main file.
    declared = re.findall(rb"(?im)^[ \t]*user[ \t]+(\S+)", text)
    copied = {name: each for each in client.call("ACL", "LIST") if (name := each.split()[1]) not in declared}
    default = copied.pop(b"default", b"")
    # In Redis 7.0 the default user gets this flag from a `user` line. In later versions it always has it.
    may_be_declared = default and (version > (7, 0) or b"sanitize-payload" in default)
    is_doubtful = not is_requested or _INCLUDE.search(text)
    return "users" if copied or (may_be_declared and is_doubtful) else ""


def _main_file(client: Client, name: str) -> bytes:
    """Returns the config file of a server on this host, or nothing."""
    with suppress(OSError):
        if is_loopback(client.address) and Path(name).is_file():
            with Path(name).open("rb") as file:
                return file.read(_FILE_BYTES_MAX)
    return b""

"""Applies shared directives, at startup and to the running node."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from starling.cluster.core.data.shared_content import Content, Key, Kind
from starling.cluster.node.config.aof_default import keep_existing_aof
from starling.cluster.node.config.changes import ConfigChanges
from starling.cluster.node.persistence.directory.aof_folder import AofFolder, AofFolderError
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.shared.precedence import Precedence
from starling.cluster.server.server import Server
from starling.cluster.server.shared.entries import directive_value, shared_entries
from starling.cluster.session.acl.rules import as_text
from starling.cluster.spec.options import DIRECTIVES, ChangeRefused, ServerOptions

APPENDONLY: Final[Key] = Kind.DIRECTIVE, b"appendonly"
_APPLIED_LATER: Final = (b"requirepass", b"acl-pubsub-default", b"maxclients")
"""The directives that are not preset at startup. The node must load its own users with its own requirepass
and acl-pubsub-default, and the system may refuse the descriptors for maxclients.
"""


def preset_directives(
    options: ServerOptions, content: Content, precedence: Precedence, folder: AofFolder, log: Log
) -> None:
    """Sets the stored directives before the node's components read them."""
    is_shared = APPENDONLY in shared_entries(content)
    if not is_shared and keep_existing_aof(options, folder, log, precedence.file.outdated_aof):
        precedence.own[APPENDONLY] = b"yes"
    had_aof = options.appendonly
    for key in shared_entries(content):
        if key[0] == Kind.DIRECTIVE and key in precedence.own and key[1] not in _APPLIED_LATER:
            with suppress(ChangeRefused):  # apply_directive() reports it.
                options.assign(key[1].decode(), as_text(precedence.wanted(content, key) or b""))
    has_lost_content = precedence.file.exists and not content.version
    if (options.appendonly and APPENDONLY in content.entries) or has_lost_content:
        # A node that stopped before its first AOF was complete must load its RDB file, or it would start
        # with old data or none. It switches the AOF on afterwards. Without the shared state, the node
        # continues with the kind of file that it used last.
        with suppress(AofFolderError, OSError):
            folder.read_manifest()
            sequence = folder.manifest.base_sequence
            options.appendonly = sequence != precedence.file.outdated_aof and bool(had_aof or sequence)


def apply_directive(server: Server, changes: ConfigChanges, name: str, value: bytes) -> str:
    """Sets a directive of the running node. Returns why that failed, or ""."""
    options, option = server.options, DIRECTIVES.get(name)
    if option is None or not option.shared:
        return "this release does not share it"
    old = directive_value(options, name)
    if value == old:
        return ""
    if server.loading and not option.while_loading:
        return "it applies once the data is loaded"
    try:
        options.assign(name, as_text(value))
        changes.apply(name)
    except ChangeRefused as error:
        return error.reason
    except OSError as error:
        options.assign(name, as_text(old))
        return error.strerror or str(error)
    server.options_changed()
    return ""

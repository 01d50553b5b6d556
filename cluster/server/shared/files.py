"""How a node's configuration, as it is on disk now, differs from what is in force."""

from __future__ import annotations

from typing import NamedTuple

from starling.cluster.core.data.shared_content import Key


class FileDifference(NamedTuple):
    """The values hold no secret, and are None for a user that does not exist."""

    key: Key
    configured: bytes | None
    in_force: bytes | None
    source: str
    """Where the configured value comes from: file, flag, variable or default."""
    is_edited: bool
    """Whether the node has started with another configured value."""


class FileReport(NamedTuple):
    """With an `error`, only the directives are compared, with those that the node has started with."""

    differences: list[FileDifference]
    error: str
    config_file: str
    acl_file: str
    has_includes: bool
    lists_users: bool
    """Whether there is an ACL file, or a `user` line for another user than `default`."""
    free_bytes: int | None
    """The free space in `dir`, if known."""


class EditedError(OSError):
    """A save would undo an edit that the node has not loaded. The text is for the client."""

    def __init__(self, text: str) -> None:
        super().__init__(0, text)

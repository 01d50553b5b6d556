"""The flags of `starling import`."""

from __future__ import annotations

from dataclasses import dataclass

from starling.tools.lib.client.connection import Address


@dataclass(frozen=True)
class ImportOptions:
    database: int | None
    timeout_s: int
    replicate_from: Address | None
    sentinel_password: str | None
    rehearse: bool
    with_settings: bool
    yes: bool
    rewrite_config: bool
    skip_unsupported: bool

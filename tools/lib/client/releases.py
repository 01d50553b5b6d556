"""Recognizes a node whose release the tools refuse, as the nodes of this release do, or treat apart."""

from __future__ import annotations

import re
from collections.abc import Mapping

from starling.cluster.spec.version import OLDEST_RELEASE, UNSUPPORTED_RELEASE
from starling.tools.lib.errors import AdminError


def is_too_old(fields: Mapping[str, str]) -> bool:
    """Takes the fields of INFO. Redis and Valkey are never too old."""
    return _numbers(fields.get("starling_version", OLDEST_RELEASE)) < _numbers(OLDEST_RELEASE)


def is_oldest_release(fields: Mapping[str, str]) -> bool:
    return _numbers(fields.get("starling_version", ""))[:2] == _numbers(OLDEST_RELEASE)


def require_supported(name: str, fields: Mapping[str, str]) -> None:
    if is_too_old(fields):
        raise AdminError(f"Refusing the node at {name}: {UNSUPPORTED_RELEASE}")


def _numbers(version: str) -> list[int]:
    return [int(each) for each in re.findall(r"\d+", version)]

"""Turns the --option arguments of `starling up` into directives for all nodes."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from ipaddress import ip_address
from pathlib import Path

from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.passwords import is_set

REPLICAS_MIN = 2
"""With one shard and fewer replicas, the survivors of a failure are no majority."""
_RESERVED = {
    # Each has the value that changes nothing, and advice.
    "port": (None, "use --port"),
    "tls-port": ("0", "use --tls and --port"),
    "dir": (".", "use --dir"),
    "daemonize": ("no", "use --detach"),
    "cluster-enabled": ("yes", "use `starling node` for a standalone server"),
}
INPUT_FILES = {
    *("requirepass-file", "masterauth-file", "cluster-secret-file", "aclfile", "include", "load-library"),
    *("tls-cert-file", "tls-key-file", "tls-ca-cert-file", "tls-client-cert-file", "tls-client-key-file"),
}


def parse_options(specs: Sequence[str], folder: Path) -> dict[str, str]:
    """Returns the directives for NAME=VALUE arguments. Raises AdminError."""
    found: dict[str, str] = {}
    for text in specs:
        name, equals, value = text.partition("=")
        name = name.strip().lower()
        if not equals or not name:
            raise AdminError(f"'{text}' is not NAME=VALUE")
        found[name] = _input_file(value, folder) if name in INPUT_FILES else value
    return found


def require_manageable(options: Mapping[str, str], *, tls: bool) -> None:
    """Raises AdminError for a directive with which `up` could not reach or stop its nodes."""
    reserved = _RESERVED | ({"port": ("0", "use --port"), "tls-port": (None, "use --port")} if tls else {})
    for name, (harmless, advice) in reserved.items():
        if name in options and options[name].lower() != harmless:
            raise AdminError(f"`up` sets {name} itself, so --option cannot: {advice}")
    addresses = {each.removeprefix("-") for each in options.get("bind", "").split()}
    if addresses and all(map(_is_ip, addresses)) and not addresses & {"127.0.0.1", "0.0.0.0"}:
        raise AdminError("`up` reaches its nodes at 127.0.0.1, so bind must include that address")


def _is_ip(text: str) -> bool:
    try:
        ip_address(text)
    except ValueError:
        return False
    return True


def with_masterauth(options: Mapping[str, str]) -> dict[str, str]:
    """Returns the options with the password for replicas too, unless they have their own."""
    if is_set("masterauth", options):
        return dict(options)
    pairs = {"requirepass": "masterauth", "requirepass-file": "masterauth-file"}
    return {**options, **{pairs[name]: value for name, value in options.items() if name in pairs}}


def shape_in(options: Mapping[str, str]) -> tuple[int | None, int | None]:
    """Returns the cluster-shards and cluster-replicas of a self-managing cluster, or None for each that the
    options do not set. Raises AdminError for an invalid value.
    """
    for name in ("cluster-shards", "cluster-replicas"):
        if name in options and not re.fullmatch(r"[0-9]{1,5}", options[name]):
            raise AdminError(f"{name} must be a number, not '{options[name]}'")
    is_unsharded = options.get("cluster-unsharded", "").lower() == "yes"
    if not (shards := 1 if is_unsharded else int(options.get("cluster-shards", 0))):
        return None, None
    return shards, int(options["cluster-replicas"]) if "cluster-replicas" in options else None


def shape_directives(shards: int | None, replicas: int | None) -> dict[str, str]:
    return {"cluster-shards": str(shards), "cluster-replicas": str(replicas)}


def is_loopback_only(bind: str) -> bool:
    """Whether only this machine can reach a node with this `bind`. Without one, it listens everywhere."""
    addresses = [each.removeprefix("-") for each in bind.split()]
    return bool(addresses) and all(
        each == "localhost" or (_is_ip(each) and ip_address(each).is_loopback) for each in addresses
    )


def _input_file(value: str, folder: Path) -> str:
    """Returns the absolute path of a file in the current directory, which the nodes would look for in their
    own. A file that they do have there is left as it is.
    """
    path = Path(value)
    if path.is_absolute() or not path.is_file() or any((each / path).exists() for each in folder.glob("*/")):
        return value
    return str(path.absolute())

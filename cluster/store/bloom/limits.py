"""The limits that keep commands on sketches short. They apply to clients, not to other nodes."""

DEPTH_MAX = 4096
"""Each item takes time in proportion to the depth, and more rows than this add no accuracy."""
CLIENT_LAYERS_MAX = 1024
"""Each item searches all layers of a cuckoo filter, and a repeated item adds one every few times."""


def excess(what: str, number: int, maximum: int) -> str | None:
    return f"invalid {what}: the maximum is {maximum}" if number > maximum else None

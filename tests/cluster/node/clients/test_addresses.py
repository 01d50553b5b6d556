from __future__ import annotations

import pytest

from starling.cluster.node.clients.addresses import format_address, is_local


@pytest.mark.parametrize(
    ("address", "shown", "local"),
    [
        (("127.0.0.2", 5), "127.0.0.2:5", True),
        (("::1", 5), "[::1]:5", True),
        (("/run/socket", 0), "/run/socket:0", True),
        (("10.127.0.1", 5), "10.127.0.1:5", False),
        (("fe80::1", 5), "[fe80::1]:5", False),
    ],
)
def test_addresses_are_formatted_and_classified_as_local_or_remote(
    address: tuple[str, int], shown: str, local: bool
) -> None:
    assert (format_address(address), is_local(address)) == (shown, local)

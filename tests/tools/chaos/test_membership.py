from __future__ import annotations

import pytest

from starling.tools.admin.client import ServerError
from starling.tools.chaos.membership import _when_loaded


def failing_with(*replies):
    left = list(replies)

    def call():
        if left:
            raise ServerError(("127.0.0.1", 7000), left.pop())
        return "OK"

    return call


def test_only_loading_errors_are_retried():
    assert _when_loaded(failing_with("LOADING Redis is loading the dataset in memory")) == "OK"
    with pytest.raises(ServerError, match="ERR"):
        _when_loaded(failing_with("ERR other"))

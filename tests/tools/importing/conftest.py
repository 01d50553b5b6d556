"""Fixtures for the tests of `starling import`."""

import pytest

from starling.tools.lib.client.connection import Client


@pytest.fixture
def before(monkeypatch):
    """Returns a function that schedules an action for just before the tool next sends a command."""
    actions, send = {}, Client.pipeline

    def pipeline(self, requests, **options):
        for step in [*actions]:
            if requests and tuple(requests[0][: len(step)]) == step and (action := actions.pop(step, None)):
                action()
        return send(self, requests, **options)

    monkeypatch.setattr(Client, "pipeline", pipeline)
    yield lambda step, action: actions.update({tuple(step.split()): action})
    assert not actions

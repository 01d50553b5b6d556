"""Fixtures for the tests of all tools."""

import pytest

from starling.tools.cli import main
from tests.tools.lib.fake_cluster import three_primaries


class Output(str):
    """All that a subcommand has printed. `out` and `err` have the two streams apart."""

    out: str
    err: str


@pytest.fixture
def starling(capsys):
    """Returns a function that runs a subcommand, checks its exit code, and returns its Output."""

    def run(*args, code=0):
        ended = main([str(arg) for arg in args])
        streams = capsys.readouterr()
        output = Output("".join(streams))
        output.out, output.err = streams
        assert ended == code, output
        return output

    return run


@pytest.fixture
def fake():
    return three_primaries()


@pytest.fixture
def count_setslots(monkeypatch):
    """Returns a function that starts a list with the number of SETSLOTs in a client class's pipelines."""

    def start(client_class):
        sizes, pipeline = [], client_class.pipeline

        def counting(client, requests, **options):
            if size := sum("SETSLOT" in each for each in requests):
                sizes.append(size)
            return pipeline(client, requests, **options)

        monkeypatch.setattr(client_class, "pipeline", counting)
        return sizes

    return start

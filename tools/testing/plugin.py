"""The pytest plugin that provides a node and clusters as fixtures.

pytest imports this module in every project where Starling is installed, so the cluster code is imported only
when a test needs it.
"""

from __future__ import annotations

from collections.abc import Generator, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import fields, replace
from typing import TYPE_CHECKING, Any, Literal

import pytest

from starling.tools.testing.options import Options

if TYPE_CHECKING:
    from starling.tools.testing.cluster import Cluster
    from starling.tools.testing.server import Server

_OPTIONS = {f"starling_{option.name}": option for option in fields(Options) if option.metadata}
_MARKER = "starling"
_SHARED = "starling_cluster"
_SHARED_SERVER = "shared_starling_server"
_LOG_LINES = 50
_STARTED: pytest.StashKey[Cluster] = pytest.StashKey()
_STARTED_SERVER: pytest.StashKey[Server] = pytest.StashKey()


def pytest_addoption(parser: pytest.Parser) -> None:
    """Registers each cluster option as both an ini option and a command-line flag."""
    group = parser.getgroup("starling", "Starling fixtures (starling_server, starling_cluster and others)")
    for name, option in _OPTIONS.items():
        help_text = option.metadata["help"] + (f" (default: {option.default})" if option.default else "")
        is_flag = isinstance(option.default, bool)
        kind: Literal["bool", "string"] = "bool" if is_flag else "string"
        parser.addini(name, help_text, type=kind, default=option.default)
        flag_options: dict[str, Any] = (
            {"action": "store_true"} if is_flag else {"metavar": option.name.upper()}
        )
        group.addoption(
            f"--{name.replace('_', '-')}", dest=name, default=None, help=help_text, **flag_options
        )


def pytest_configure(config: pytest.Config) -> None:
    """Validates the `starling_*` options before any test runs, and registers the `starling` marker for
    --strict-markers.
    """
    _options(config)
    config.addinivalue_line(
        "markers", f"{_MARKER}(**options): options for this test's starling_server or fresh_starling_cluster"
    )


def _options(config: pytest.Config) -> Options:
    """Reads the test cluster's options from the command line and the ini file. Raises pytest.UsageError if
    one is invalid.
    """
    values: dict[str, Any] = {}
    try:
        for name, option in _OPTIONS.items():
            value = config.getoption(name)
            values[option.name] = _from_ini(config, name) if value is None else value
            if "least" in option.metadata and str(values[option.name]).isdecimal():
                values[option.name] = int(values[option.name])
        return Options(**values)
    except ValueError as error:
        # Name the option as in the ini file. The command-line flag has hyphens instead.
        raise pytest.UsageError(f"starling_{error}") from None


def _from_ini(config: pytest.Config, name: str) -> Any:
    try:
        return config.getini(name)
    except (pytest.UsageError, ValueError) as error:
        if not isinstance(_OPTIONS[name].default, bool):
            raise
        raise pytest.UsageError(f"{name} must be true or false: {error}") from None


@pytest.fixture(scope="session")
def starling_options(pytestconfig: pytest.Config) -> Options:
    """The cluster options from the ini file and the command line. Override this fixture to change them."""
    return _options(pytestconfig)


@contextmanager
def _started(factory: pytest.TempPathFactory, options: Options) -> Iterator[Cluster]:
    from starling.tools.lib.errors import AdminError
    from starling.tools.testing.cluster import Cluster

    with ExitStack() as stack:
        try:
            cluster = stack.enter_context(Cluster(factory.mktemp("starling"), options))
        except (AdminError, OSError) as error:
            raise _failure(f"could not start the cluster: {error}") from None
        yield cluster


@pytest.fixture(scope="session")
def starling_cluster(
    starling_options: Options, tmp_path_factory: pytest.TempPathFactory, pytestconfig: pytest.Config
) -> Iterator[Cluster]:
    """A Redis Cluster shared by all tests. Tests may inject faults: it is healed and emptied after each
    one.
    """
    with _started(tmp_path_factory, starling_options) as cluster:
        pytestconfig.stash[_STARTED] = cluster
        yield cluster
        del pytestconfig.stash[_STARTED]


@pytest.fixture
def fresh_starling_cluster(
    request: pytest.FixtureRequest, starling_options: Options, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Cluster]:
    """A new Redis Cluster for this test only, configured by the test's `starling` marker."""
    with _started(tmp_path_factory, _marked(starling_options, request)) as cluster:
        yield cluster


@pytest.fixture
def starling_server(request: pytest.FixtureRequest, starling_options: Options) -> Iterator[Server]:
    """A new node without cluster mode for this test only, configured by the test's `starling` marker."""
    is_port_taken = _STARTED_SERVER in request.config.stash
    options = replace(starling_options, port=0) if is_port_taken else starling_options
    server = _server(_marked(options, request), is_shared=False)
    yield server
    server.stop()


@pytest.fixture(scope="session")
def shared_starling_server(starling_options: Options, pytestconfig: pytest.Config) -> Iterator[Server]:
    """A node without cluster mode that all tests share. It is reset after each one, in milliseconds."""
    server = pytestconfig.stash[_STARTED_SERVER] = _server(starling_options, is_shared=True)
    yield server
    del pytestconfig.stash[_STARTED_SERVER]
    server.stop()


def _server(options: Options, *, is_shared: bool) -> Server:
    from starling.tools.lib.errors import AdminError
    from starling.tools.testing.server import Server

    try:
        server = Server(
            port=options.port,
            password=options.password,
            tls=options.tls,
            server=options.server,
            directives=options.directives,
        )
        (server.reset if is_shared else server.start)()
    except (AdminError, OSError) as error:
        raise _failure(f"could not start the server: {error}") from None
    return server


def _marked(options: Options, request: pytest.FixtureRequest) -> Options:
    """Returns the options as the test's `starling` marker, if it has one, changes them."""
    marker = request.node.get_closest_marker(_MARKER)
    if marker is None:
        return options
    names = [option.name for option in fields(Options)]
    unknown = [*map(repr, marker.args), *(name for name in marker.kwargs if name not in names)]
    if unknown:
        raise _failure(f"the marker {_MARKER} takes {', '.join(names)}, not {unknown[0]}")
    try:
        return replace(options, **marker.kwargs)
    except ValueError as error:
        raise _failure(f"the marker {_MARKER}: {error}") from None


def _failure(line: str) -> BaseException:
    """Returns an exception that pytest reports as this one line, without a traceback."""
    return pytest.fail.Exception(line, pytrace=False)


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Fails a test that combines `@pytest.mark.starling` with a fixture that all tests share, because the
    marker cannot change its options.
    """
    if (marker := item.get_closest_marker(_MARKER)) is None:
        return
    names = set(getattr(item, "fixturenames", ()))
    if _SHARED in names:
        raise _failure(f"the marker {_MARKER} is for fresh_{_SHARED}, not {_SHARED}")
    if "port" in marker.kwargs and f"fresh_{_SHARED}" in names and "starling_server" not in names:
        raise _failure("the marker's port is for starling_server: the nodes of a cluster get free ports")
    # An autouse fixture may give every test the shared server, beside one of its own.
    if _SHARED_SERVER in names and names.isdisjoint(("starling_server", f"fresh_{_SHARED}")):
        raise _failure(f"the marker {_MARKER} is for starling_server, not {_SHARED_SERVER}")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown(item: pytest.Item, nextitem: pytest.Item | None) -> Generator[None]:
    """Resets the shared cluster and server for the next test, after this test's fixtures are torn down."""
    shared = getattr(item, "funcargs", {}).get(_SHARED)
    started = item.config.stash.get(_STARTED, None)
    if shared is None and started is not None and started.ahead_s:  # It came from getfixturevalue().
        shared = started
    try:
        yield
    finally:
        # Any test may have reached the server, through its URL or a client of an earlier fixture.
        if (server := item.config.stash.get(_STARTED_SERVER, None)) is not None:
            server.reset()
        if shared is not None and nextitem is not None:
            shared.reset()
            shared.event_log.begin()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Adds the timeline of faults and cluster events, or the server's log, to the report of a failed test."""
    report = yield
    if report.failed:
        for name in (_SHARED, f"fresh_{_SHARED}"):
            cluster = getattr(item, "funcargs", {}).get(name)
            if cluster is not None and (text := cluster.events()):
                report.sections.append((f"what happened to {name}", text))
        for name in ("starling_server", _SHARED_SERVER):
            # The server may be absent or stopped, or be a project's own fixture of the same name.
            with suppress(KeyError, ValueError, OSError, AttributeError):
                if lines := getattr(item, "funcargs", {})[name].log().splitlines()[-_LOG_LINES:]:
                    report.sections.append((f"the log of {name}", "\n".join(lines)))
    return report

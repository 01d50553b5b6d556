"""A pytest plugin that adds the markers by which the Makefile's stages select tests, and finds the tests that
ran in no stage.
"""

from __future__ import annotations

import json
import os
import re
from collections import Counter, defaultdict
from functools import cache
from pathlib import Path

import pytest

TESTS = Path(__file__).parent
SLOW_FOLDERS = {TESTS / name for name in ("apps", "containers", "e2e", "hosts", "parity", "peers", "power")}
SLOW_MODULE = re.compile(r"^pytestmark = \[?\s*pytest\.mark\.(slow|e2e|parity)\b", re.MULTILINE)
CASES_IN_CI = 2
"""How many cases of a slow parametrized test CI runs, unless its `ci_cases` says otherwise."""
_XDIST_GROUP = re.compile(r"@[\w-]+$")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--record", type=Path, metavar="FILE", help="Record which tests ran, as JSON.")
    parser.addoption(
        "--check-records",
        type=Path,
        metavar="FOLDER",
        help="Run nothing, and fail unless the records in this folder show a run of each selected test.",
    )


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Keeps `make test` from importing the files whose tests it would all deselect."""
    if config.getoption("markexpr") != "not slow" or not collection_path.match("test_*.py"):
        return None
    source = collection_path.read_text()
    is_slow = SLOW_MODULE.search(source) or not SLOW_FOLDERS.isdisjoint(collection_path.parents)
    return True if is_slow and "pytest.mark.smoke" not in source else None


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    if not os.environ.get("STARLING_MODULES_SERVER"):  # No package that CI can install has the modules.
        items[:] = [item for item in items if not item.get_closest_marker("modules")]
    _limit_cases(items)
    for item in items:
        if is_slow := _is_slow(item):
            item.add_marker(pytest.mark.slow)
        # The tests of an end-to-end file share their cluster. Quick tests are grouped because xdist's
        # scheduling time grows with the square of the number of groups.
        if item.path.parent.name == "e2e" or not (is_slow or item.get_closest_marker("xdist_group")):
            item.add_marker(pytest.mark.xdist_group(item.path.stem))
        if differs_by_build(item.path, is_slow=is_slow):
            item.add_marker(pytest.mark.both_builds)


def _limit_cases(items: list[pytest.Item]) -> None:
    """Marks the cases beyond a test's `ci_cases` for the release run."""
    limited = defaultdict(list)
    for item in items:
        if marker := item.get_closest_marker("ci_cases"):
            limited[item.parent, item.originalname, marker.args[0]].append(item)
        elif hasattr(item, "callspec") and _is_slow(item) and not _is_unlimited(item):
            limited[item.parent, item.originalname, CASES_IN_CI].append(item)
    for (*_, count), cases in limited.items():
        chosen = varied_cases([each.callspec.params for each in cases], count)
        for index, item in enumerate(cases):
            if index not in chosen:
                item.add_marker(pytest.mark.release)


def _is_unlimited(item: pytest.Item) -> bool:
    """The cases of a parity test share their servers. A case for the release must not take a place in CI."""
    return item.path.is_relative_to(TESTS / "parity") or bool(item.get_closest_marker("release"))


def varied_cases(cases: list[dict[str, object]], count: int) -> list[int]:
    """Returns the indexes of `count` cases. Each is the first with the least used parameter values."""
    left = {index: [*map(repr, case.items())] for index, case in enumerate(cases)}
    chosen, uses = [], Counter()
    while left and len(chosen) < count:
        chosen.append(min(left, key=lambda index: sum(uses[value] for value in left[index])))
        uses.update(left.pop(chosen[-1]))
    return chosen


def _is_slow(item: pytest.Item) -> bool:
    """Tests with real servers are slow. Others that take over 0.5 s mark themselves."""
    markers = {marker.name for marker in item.iter_markers()}
    if markers & {"slow", "release"}:
        return True
    has_servers = markers & {"e2e", "parity"} or "real_server" in getattr(item, "fixturenames", ())
    return "smoke" not in markers and bool(has_servers or not SLOW_FOLDERS.isdisjoint(item.path.parents))


@cache
def differs_by_build(file: Path, *, is_slow: bool) -> bool:
    """Whether CI repeats a test of this file on the other build.

    A quick test runs on the pure-Python build, and is repeated if its package has a compiled module, where C
    types can change a result. A slow test runs on the compiled build, and is repeated if a .pyx file replaces
    a module of its package there.
    """
    if not file.is_relative_to(TESTS):
        return False
    package = TESTS.parent / file.parent.relative_to(TESTS)
    return any(package.glob("*.pyx")) or (not is_slow and any(package.glob("*.pxd")))


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    """Writes the record, which maps each test to the reason why it was skipped, or to null if it ran."""
    if not (path := config.getoption("record")) or hasattr(config, "workerinput"):
        return
    record = {
        _XDIST_GROUP.sub("", report.nodeid): report.longrepr[2] if outcome == "skipped" else None
        for outcome in ("skipped", "passed", "failed", "error", "xfailed", "xpassed")
        for report in terminalreporter.getreports(outcome)
    }
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps(record, indent=0))


@pytest.hookimpl(tryfirst=True)
def pytest_runtestloop(session: pytest.Session) -> bool | None:
    """Carries out --check-records."""
    if not (folder := session.config.getoption("check_records")):
        return None
    entries = [entry for path in folder.glob("*.json") for entry in json.loads(path.read_text()).items()]
    ran = {test for test, reason in entries if reason is None}
    # The records also name files that were skipped whole, and tests that exist only on one build.
    reasons = {item.nodeid: "No stage selected it" for item in session.items} | dict(entries)
    missed = sorted(reasons.keys() - ran)
    for test in missed:
        print(f"{test}: {reasons[test]}")
    print(f"{len(ran)} tests ran in a stage, and {len(missed)} in none.")
    session.testsfailed += len(missed)
    return True

"""Checks that the manual matches the code: generated pages, links, file names and example commands."""

import re
import subprocess
from pathlib import Path

import pytest

from starling.cluster.spec.directives import STARLING_ONLY
from starling.cluster.spec.options import DIRECTIVES
from starling.tools.reference import pages as reference

pytestmark = pytest.mark.xdist_group("docs")

ROOT = Path(__file__).parents[1]
PAGES = [*sorted(ROOT.glob("*.md")), *sorted((ROOT / "docs").rglob("*.md"))]
SOURCES = [path for folder in ("protocol", "cluster", "tools") for path in (ROOT / folder).rglob("*.py")]
SUBCOMMANDS = reference.subcommands()
CODE_BLOCK = re.compile(r"```[a-z]*\n(.*?)```", re.DOTALL)

each_page = pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))


def prose(page):
    return CODE_BLOCK.sub("", page.read_text())


def code(page):
    """Returns the page's fenced blocks, indented lines and inline code."""
    indented = re.findall(r"^    (.*)$", prose(page), re.MULTILINE)
    return "\n".join([*CODE_BLOCK.findall(page.read_text()), *indented, *inline_code(page)])


def inline_code(page):
    return re.findall(r"`([^`\n]+)`", prose(page))


def links(page):
    """Yields (file, anchor) for each link to a file of the repository."""
    for target in re.findall(r"\]\((?!https?:)([^)\s]+)\)", prose(page)):
        path, _, anchor = target.partition("#")
        yield (page.parent / path).resolve() if path else page, anchor


def anchors(page):
    """Returns the anchors that GitHub derives from the page's headings."""
    headings = re.findall(r"^#+ (.*)$", prose(page), re.MULTILINE)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


def test_generated_pages_are_up_to_date():
    outdated = [path.name for path, content in reference.pages().items() if path.read_text() != content]
    assert not outdated, "run `make docs`"


def test_every_directive_is_documented_once_and_starlings_own_come_first():
    terms = re.findall(r"^- (`.*?`)(?::| \()", reference.configuration_page(), re.MULTILINE)
    names = re.findall(r"`([\w-]+).*?`", " ".join(terms))
    assert sorted(names) == sorted(DIRECTIVES)
    assert set(names[: len(STARLING_ONLY)]) == STARLING_ONLY


def test_every_argument_and_option_has_a_help_text():
    assert re.findall(r"^- .*:$", reference.cli_page(), re.MULTILINE) == []


def test_options_are_described_once_and_named_by_each_subcommand_that_takes_them():
    page = reference.cli_page()
    once = "`--user=", "`--cacert=", "Show the plan", "also as a"
    assert [page.count(text) for text in once] == [1] * len(once)
    sections = dict(section.split("\n", 1) for section in page.split("\n## "))
    assert "[CONNECTION-FLAGS]" in sections["starling reshard"]
    assert "`--dry-run`: See [reshard]" in sections["starling rebalance"]
    assert "`--user`, `--password`: See [connection flags]" in sections["starling up"]
    assert "connection" not in sections["starling down"].lower()


@each_page
def test_links_lead_to_existing_files_and_headings(page):
    broken = [
        f"{path}#{anchor}"
        for path, anchor in links(page)
        if not path.exists() or (anchor and anchor not in anchors(path))
    ]
    assert not broken


def test_every_page_is_linked_from_another():
    linked = {path for page in PAGES for path, _ in links(page) if path != page}
    assert set(PAGES) - linked <= {ROOT / "README.md"}


@each_page
def test_source_paths_exist(page):
    paths = [
        text for text in inline_code(page) if re.fullmatch(r"(cluster|protocol|tools|tests)/[\w/.]+", text)
    ]
    assert [path for path in paths if not (ROOT / path).exists()] == []


def test_pages_named_in_the_source_exist():
    named = {name for path in SOURCES for name in re.findall(r"\bdocs/[\w/-]+\.md", path.read_text())}
    assert [name for name in named if not (ROOT / name).exists()] == []


def test_the_architecture_page_names_every_top_level_package():
    text = (ROOT / "docs/internals/architecture.md").read_text()
    packages = {path.parent.name for path in SOURCES if path.parents[2] == ROOT}
    assert not {name for name in packages if f"{name}/" not in text}


@each_page
def test_example_commands_use_existing_subcommands_options_and_make_targets(page):

    for line in re.findall(r"^\s*(?:\$ )?(?:\S*/)?starling ([a-z].*)$", code(page), re.MULTILINE):
        name, *args = re.split(r"[#|&;]", line)[0].split()
        assert name in SUBCOMMANDS, line
        if name == "node":
            continue
        command = getattr(SUBCOMMANDS[name], "commands", {}).get(args[0] if args else "", SUBCOMMANDS[name])
        known = {flag for each in command.params for flag in (*each.opts, *each.secondary_opts)}
        assert {arg.split("=")[0] for arg in args if arg.startswith("--")} <= known | {"--help"}, line
    targets = set(re.findall(r"^([a-z-]+):", (ROOT / "Makefile").read_text(), re.MULTILINE))
    assert set(re.findall(r"^\s*(?:\$ )?make ([a-z-]+)\b", code(page), re.MULTILINE)) <= targets


def test_make_help_describes_every_target_and_up_stays_the_default():
    targets = re.findall(r"^([a-z-]+):(?!=)", (ROOT / "Makefile").read_text(), re.MULTILINE)
    listed = subprocess.run(["make", "help"], cwd=ROOT, capture_output=True, text=True, check=True).stdout
    assert re.findall(r"^make ([a-z-]+) +\w", listed, re.MULTILINE) == targets
    assert targets[0] == "up"

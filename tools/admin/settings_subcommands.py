"""The arguments, output and exit codes of `starling config`, `acl` and `function`."""

from __future__ import annotations

import os
import sys
from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Annotated

import typer

from starling.cluster.spec.typing_mistakes import stray_character, stray_character_in_user
from starling.protocol.glob import matcher
from starling.tools.admin.rotation import Rotation
from starling.tools.admin.verbatim import VerbatimCommand
from starling.tools.lib.client.access import checked_password, read_secret, with_access
from starling.tools.lib.client.connection import Access, ServerError, parse_address, show
from starling.tools.lib.console.arguments import EntryNode
from starling.tools.lib.console.output import print_error, say
from starling.tools.lib.console.units import counted
from starling.tools.lib.errors import AdminError
from starling.tools.lib.health.files import file_findings
from starling.tools.lib.health.findings import Severity, worst
from starling.tools.lib.health.output import tagged_lines
from starling.tools.lib.health.settings import drift, overridden
from starling.tools.lib.settings.change import Changes
from starling.tools.lib.settings.differing import differing
from starling.tools.lib.settings.state import (
    DIRECTIVE,
    NOT_STORED,
    USER,
    Entries,
    NodeSettings,
    canonical_name,
    parse_values,
    read_directives,
    read_shared,
    read_unstored,
)
from starling.tools.lib.settings.values import (
    are_equal,
    describe,
    is_open,
    printable,
    shown,
    some_nodes,
    title,
)

config = typer.Typer(no_args_is_help=True, help="Change and compare the directives of all nodes.")
acl = typer.Typer(no_args_is_help=True, help="Change and list the ACL users of all nodes.")
function = typer.Typer(no_args_is_help=True, help="Load and delete function libraries on all shards.")
app = typer.Typer()
app.add_typer(config, name="config")
app.add_typer(acl, name="acl")
app.add_typer(function, name="function")

Save = Annotated[
    bool,
    typer.Option("--save", help="Without shared state, also run ACL SAVE, or CONFIG REWRITE if it is safe."),
]
RewriteConfig = Annotated[
    bool, typer.Option("--rewrite-config", help="Save even where CONFIG REWRITE is not known to be safe.")
]


@contextmanager
def _session(where: str, access: Access, *, save: bool = False, force: bool = False) -> Iterator[Changes]:
    with closing(Changes(parse_address(where), access, say, saves=save, forces_rewrite=force)) as changes:
        yield changes
        changes.require_saved()  # Last, so that the command has printed all its warnings.


def _refuse_stray(where: str, stray: str, command: str) -> None:
    if stray:
        raise AdminError(f"{where} has {stray}. Remove it, or if it is meant, send CLUSTER SHARED {command}")


@config.command("set", cls=VerbatimCommand)
@with_access
def config_set(
    where: EntryNode,
    pairs: Annotated[list[str], typer.Argument(metavar="NAME VALUE...", help="As for CONFIG SET.")],
    save: Save = False,
    rewrite_config: RewriteConfig = False,
    *,
    access: Access,
) -> None:
    """Set directives."""
    if len(pairs) % 2:
        raise typer.BadParameter("each directive needs one value; quote a value that has spaces")
    for name, value in zip(pairs[::2], pairs[1::2], strict=True):
        _refuse_stray(printable(name), stray_character(value), "CONFIG SET")
    with _session(where, access, save=save, force=rewrite_config) as changes:
        changes.apply("CONFIG", "SET", *pairs)
        changes.check_replica_login()
        changes.conclude(printable(f"Set {', '.join(pairs[::2])}"))


@config.command("unset", short_help="Return directives to each node's own value or to the default.")
@with_access
def config_unset(
    where: EntryNode,
    names: Annotated[list[str], typer.Argument(metavar="NAME...", help="The directives.")],
    save: Save = False,
    rewrite_config: RewriteConfig = False,
    *,
    access: Access,
) -> None:
    """Return each node to its own value or, without shared state, to the default."""
    with _session(where, access, save=save, force=rewrite_config) as changes:
        servers = changes.servers  # Logs in while the password is still valid.
        changes.apply("CONFIG", "UNSET", *names)
        changes.check_replica_login()
        changes.conclude(printable(f"Unset {', '.join(names)}"))
        _report_own_values(servers.read(), {*map(canonical_name, names)})


def _report_own_values(nodes: list[NodeSettings], names: set[str]) -> None:
    """The nodes' own values may differ, as CONFIG REWRITE on the standalone port writes only one file."""
    has_password = "requirepass" in names
    secrets: dict[str, int] = {}
    for kind, unset in ((DIRECTIVE, names), (USER, {"default"} if has_password else set())):
        for name, by_node in differing(kind, nodes).items():
            if name in unset:
                values = describe(kind, name, by_node, secrets, in_full=True)
                say(f"[WARNING] {title(kind, name)} now differs: {values}.")
    opened = [each.node for each in nodes if is_open(each.values.get(USER, {}).get("default"))]
    if has_password and opened:
        say(f"[WARNING] Clients now need no password on {counted(len(opened), 'node')}.")
    elif has_password:
        say("The valid passwords stay as they are. To change them, use `starling config set`.")


def _matches(directive: str, patterns: list[str]) -> bool:
    return any(matcher(os.fsencode(canonical_name(each)))(directive.encode()) for each in patterns)


@config.command("get")
@with_access
def config_get(
    where: EntryNode,
    patterns: Annotated[
        list[str] | None,
        typer.Argument(metavar="PATTERN...", help="As for CONFIG GET. Defaults to the shared directives."),
    ] = None,
    *,
    access: Access,
) -> None:
    """Show the values in force, without passwords."""
    found: dict[str, dict[str, str]] = defaultdict(dict)
    hidden: set[str] = set()
    with _session(where, access) as changes:
        errors, shared = [*changes.servers.lost], _shared(changes, DIRECTIVE)
        unstored = read_unstored(changes.client)
        if not (patterns := patterns or [name for _, name in shared] + unstored):
            say("No directive is shared. Pass a name or a pattern, such as 'maxmemory*'.")
            return
        for client in changes.servers.clients:
            try:
                for name, value in parse_values(DIRECTIVE, client.call("CONFIG", "GET", *patterns)).items():
                    found[name][show(client.address)] = value
                hidden.update(name for name in read_directives(client).hidden if _matches(name, patterns))
            except AdminError as error:
                errors.append(str(error))
    _report_unread(errors)
    for name in sorted(hidden):
        found.pop(name, None)  # The nodes that show it have none.
        say(f"{name} is hidden: reading it needs +config|set.")
    if not (found or hidden):
        raise AdminError(f"found no directive that matches {printable(' '.join(patterns))}")
    secrets: dict[str, int] = {}
    for name, by_node in sorted(found.items()):
        if are_equal(DIRECTIVE, name, by_node.values()):
            text = shown(DIRECTIVE, name, min(by_node.values()), secrets)
        else:
            text = f"differs: {describe(DIRECTIVE, name, by_node, secrets, in_full=True)}"
        _print_entry(DIRECTIVE, name, text, shared)
        if name in unstored:
            print_error(f"[WARNING] {name} {NOT_STORED}.")


@config.command("diff", short_help="Show the directives, users and function libraries that differ.")
@with_access
def config_diff(
    where: EntryNode,
    files: Annotated[
        bool, typer.Option("--files", help="Also exit with code 1 unless all nodes match their files.")
    ] = False,
    *,
    access: Access,
) -> None:
    """Show the directives, users and function libraries that differ between nodes, or from their files.

    Exits with code 1 if any differs between nodes, or if a node cannot be read.
    """
    with _session(where, access) as changes:
        nodes = changes.servers.read()
        errors = [*changes.servers.lost, *(error for each in nodes for error in each.errors.values())]
    _report_unread(errors)
    between, from_files = [*drift(nodes, in_full=True)], [*file_findings(nodes, in_full=True)]
    for finding in sorted(between + from_files, key=lambda each: -each.severity):
        say(*tagged_lines(finding))
    for text in overridden(nodes):
        say(f"[INFO] {text}.")
    if unknown := [each.node for each in nodes if each.files is None and not each.errors]:
        say(
            f"[INFO] The files of {some_nodes(unknown)} were not compared. That needs Starling, "
            "and the permission cluster|shared."
        )
    if between or errors or (files and (from_files or unknown)):
        raise typer.Exit(1)
    same = f"The settings, users and function libraries are the same on {counted(len(nodes), 'node')}"
    is_clean = worst(from_files) is Severity.INFO
    say(f"[OK] {same}." if is_clean else f"{same}, but do not match their configuration.")


@acl.command("setuser", cls=VerbatimCommand)
@with_access
def acl_setuser(
    where: EntryNode,
    args: Annotated[list[str], typer.Argument(metavar="NAME [RULE]...", help="As for ACL SETUSER.")],
    save: Save = False,
    rewrite_config: RewriteConfig = False,
    *,
    access: Access,
) -> None:
    """Create or change a user."""
    _refuse_stray("the name or a rule", stray_character_in_user(args), "ACL SETUSER")
    with _session(where, access, save=save, force=rewrite_config) as changes:
        changes.apply("ACL", "SETUSER", *args)
        changes.check_replica_login()
        changes.conclude(printable(f"Set the user {args[0]}"))


@acl.command("deluser")
@with_access
def acl_deluser(
    where: EntryNode,
    names: Annotated[list[str], typer.Argument(metavar="NAME...", help="The users.")],
    save: Save = False,
    rewrite_config: RewriteConfig = False,
    *,
    access: Access,
) -> None:
    """Delete users, and close their connections."""
    with _session(where, access, save=save, force=rewrite_config) as changes:
        count = changes.apply("ACL", "DELUSER", *names)
        changes.check_replica_login()
        changes.conclude(f"Deleted {counted(count, 'user')}")
        if (unknown := len({*names}) - count) and not changes.unshared:
            say(
                f"[WARNING] {show(changes.client.address)} did not know {counted(unknown, 'name')}. "
                "Such a user is deleted from any node that has it, but not counted."
            )


@acl.command("list")
@with_access
def acl_list(where: EntryNode, *, access: Access) -> None:
    """Show the users and their rules, without password hashes."""
    with _session(where, access) as changes:
        nodes, shared = changes.servers.read(), _shared(changes, USER)
        _report_unread([*changes.servers.lost, *(each.errors[USER] for each in nodes if USER in each.errors)])
    users = {name: rules for each in nodes for name, rules in each.values.get(USER, {}).items()}
    if not users:
        raise AdminError("no node has listed its users")
    drifted = differing(USER, nodes)
    secrets: dict[str, int] = {}
    for name, rules in sorted(users.items()):
        if name in drifted:
            text = f"differs: {describe(USER, name, drifted[name], secrets, in_full=True)}"
        else:
            text = shown(USER, name, rules, secrets)
        _print_entry(USER, name, text, shared)


@function.command("load")
@with_access
def function_load(
    where: EntryNode,
    file: Annotated[str, typer.Argument(metavar="FILE", help="The library's code, or - for stdin.")],
    replace: Annotated[bool, typer.Option("--replace", help="Overwrite a library of the same name.")] = False,
    *,
    access: Access,
) -> None:
    """Load a function library."""
    if not (code := file).startswith("#!"):  # FUNCTION LOAD takes the code itself, so that is accepted too.
        data = sys.stdin.buffer.read() if file == "-" else Path(file).read_bytes()
        code = data.decode("utf-8-sig", errors="surrogateescape")
    with _session(where, access) as changes:
        name = changes.apply("FUNCTION", "LOAD", *["REPLACE"] * replace, code)
        changes.conclude(f"Loaded the library {name.decode()}")


@function.command("delete")
@with_access
def function_delete(
    where: EntryNode,
    name: Annotated[str, typer.Argument(metavar="NAME", help="The library.")],
    *,
    access: Access,
) -> None:
    """Delete a function library."""
    with _session(where, access) as changes:
        changes.apply("FUNCTION", "DELETE", name)
        changes.conclude(f"Deleted the library {name}")


@app.command("rotate-password")
@with_access
def rotate_password(
    where: EntryNode,
    name: Annotated[str, typer.Argument(metavar="[USER]", help="Whose password to change.")] = "default",
    file: Annotated[
        Path | None,
        typer.Option(
            "--new-password-file", help="File with the new password. Defaults to a prompt or stdin."
        ),
    ] = None,
    retire: Annotated[
        bool, typer.Option("--retire", help="Remove all other passwords, once clients use the new one.")
    ] = False,
    rewrite_config: RewriteConfig = False,
    *,
    access: Access,
) -> None:
    """Add a new password beside the old one, and later retire the old one."""
    password = _new_password(file)
    with _session(where, access, save=True, force=rewrite_config) as changes:
        rotation = Rotation(changes, name, password)
        if retire:
            rotation.retire_others()
            changes.conclude(f"Retired the other passwords of the user {printable(name)}")
            if outdated := rotation.outdated_nodes():
                say(
                    f"[WARNING] The files of {some_nodes(outdated)} still have another password, which is "
                    "valid after a start on empty disks. Put the new one into their password, config or ACL "
                    "file."
                )
        else:
            rotation.add()
            changes.conclude(f"Added a password to the user {printable(name)}")
            say("The old one stays valid. When all clients have the new one, repeat this with --retire.")


def _new_password(file: Path | None) -> str:
    if file is None and sys.stdin.isatty():
        return str(typer.prompt("New password", hide_input=True, confirmation_prompt=True))
    password = read_secret(file) if file else sys.stdin.read().rstrip("\r\n")
    if not password.strip() or "\n" in password or "\r" in password:
        raise AdminError(f"{file or 'stdin'} must be readable and hold one line: the new password")
    return checked_password(password, file or "stdin")


def _shared(changes: Changes, kind: str) -> Entries:
    with suppress(ServerError):
        return {key: value for key, value in read_shared(changes.client, kind).items() if value is not None}
    return {}


def _print_entry(kind: str, name: str, text: str, shared: Entries) -> None:
    say(f"{title(kind, name)} {text}" + ("  # shared" if (kind, name) in shared else ""))


def _report_unread(errors: Iterable[str]) -> None:
    for error in dict.fromkeys(errors):
        print_error(f"[WARNING] Not read: {error}")

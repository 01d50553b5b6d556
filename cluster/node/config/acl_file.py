"""Loads ACL users from the ACL file or from `user` directives in the config file."""

from __future__ import annotations

from starling.cluster.node.clients.ports import StartError
from starling.cluster.node.config.text_files import decode_text
from starling.cluster.node.world import Files
from starling.cluster.session.acl.users import UserError, Users
from starling.cluster.spec.options import ServerOptions

_EXAMPLE = "user default on >PASSWORD ~* &* +@all"


def read_text(files: Files, path: str) -> str:
    """Reads the ACL file. Raises OSError, also if the file does not exist."""
    found = files.read(path)
    if found is None:
        raise FileNotFoundError(2, "No such file or directory")
    return decode_text(found)


def is_empty(text: str) -> bool:
    return all(line.startswith("#") for line in filter(None, map(str.strip, text.split("\n"))))


def read_users(files: Files, path: str) -> str:
    """Reads the ACL file to load it. One without any user would leave the node open, and is most likely the
    result of a failed deployment. Raises OSError.
    """
    text = read_text(files, path)
    if is_empty(text):
        raise OSError(0, f"it defines no user. Restore it, or give it a line such as '{_EXAMPLE}'")
    return text


def load_users(users: Users, files: Files, options: ServerOptions) -> str:
    """Loads the users from `aclfile` or `user` directives, and returns the ACL file's text.

    Raises StartError if they are invalid or both are set.
    """
    if options.aclfile and options.user:
        raise StartError(
            "Configuring Redis with users defined in redis.conf and at the same setting an ACL file path is "
            "invalid. This setup is very likely to lead to configuration errors and security holes, please "
            "define either an ACL file or declare users directly in your redis.conf, but not both."
        )
    path = options.aclfile
    try:
        text = read_users(files, path) if path else ""
        define_users(users, options, text)
    except OSError as error:
        raise StartError(
            "Aborting Redis startup because of ACL errors: Error loading ACLs, opening file "
            f"'{path}': {error.strerror}"
        ) from error
    except UserError as error:
        raise StartError(f"Aborting Redis startup because of ACL errors: {error}") from error
    return text


def define_users(users: Users, options: ServerOptions, acl_text: str) -> None:
    """Applies `requirepass`, the `user` directives and the text of the ACL file. Raises UserError."""
    users.require_password(options.requirepass, is_external=options.is_external("requirepass"))
    users.load(options.user)
    if options.aclfile:
        users.replace(acl_text, options.aclfile)


def would_lose_password(users: Users, files: Files, options: ServerOptions) -> bool:
    """Returns whether saving `options` would make this node restart without a password.

    A password from a file or the environment applies beside `user default … nopass`, but the `requirepass`
    line that replaces it does not.
    """
    is_replaced = (
        users.had_external_password and options.requirepass and not options.is_external("requirepass")
    )
    if not (is_replaced and options.aclfile and users.default.passwords):
        return False
    restarted = Users()
    restarted.require_password(options.requirepass)
    try:
        return not restarted.parse(read_text(files, options.aclfile), "").default.passwords
    except (OSError, UserError):
        return False  # The node would not start at all.

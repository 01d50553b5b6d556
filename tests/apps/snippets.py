"""Takes the snippets of clients and libraries from docs/applications.md."""

import re
import shlex

from tests.support import manual

PAGE = "applications.md"


def snippet(title, *, sharded):
    """Returns the code under a heading, whose case does not matter."""
    title = re.search(rf"(?im)^### ({title})$", (manual.DOCS / PAGE).read_text())[1]
    (code,) = manual.code_blocks(manual.section(PAGE, title), "(?:python|js)")
    return code if sharded else re.sub(r".* spread only\n", "", code)


def user_rules(page=PAGE):
    """Returns the arguments of ACL SETUSER with which a page adds the user `app`."""
    return shlex.split(
        re.search(r"starling acl setuser a:7000 (app .*)", (manual.DOCS / page).read_text())[1]
    )


def restricted_url(cluster):
    """Adds the page's user to a cluster of `starling.testing`, and returns the URL that logs in as it."""
    cluster.client().execute_command("ACL SETUSER", *user_rules())
    return cluster.url.replace("://", "://app:PASSWORD@")

"""Takes the snippets of clients and libraries from docs/applications.md."""

import re

from tests.support import manual

PAGE = "applications.md"


def snippet(title, *, sharded):
    """Returns the code under a heading, whose case does not matter."""
    title = re.search(rf"(?im)^### ({title})$", (manual.DOCS / PAGE).read_text())[1]
    (code,) = manual.code_blocks(manual.section(PAGE, title), "(?:python|js)")
    return code if sharded else re.sub(r".* sharded only\n", "", code)

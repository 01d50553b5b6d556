from __future__ import annotations

from pathlib import Path

import pytest

from starling.tools.faults.page import read_page
from starling.tools.lib.errors import AdminError

PAGE = """# Title

Not a caption.

What is
[about](there.md) to happen.

```scenario
wait 1
kill node 1
```

Then it heals.

```scenario
heal
```

## Why

Because `so`.
"""


def write_page(folder: Path, text: str) -> Path:
    path = folder / "page.md"
    path.write_text(text)
    return path


def test_page_is_parsed_into_captioned_parts(tmp_path: Path) -> None:
    page = read_page(write_page(tmp_path, PAGE))
    assert (page.name, page.title) == ("page", "Title")
    assert [part.caption for part in page.parts] == ["What is about to happen.", "Then it heals."]
    assert [step.text for step in page.parts[0].steps] == ["wait 1", "kill node 1"]
    assert page.closing == ["## Why", "Because `so`."]
    assert [step.action for step in page.steps] == ["say", "wait", "kill", "say", "heal"]


def test_parse_error_names_the_caption(tmp_path: Path) -> None:
    with pytest.raises(AdminError, match=r"below 'Then it heals\..*line 1: 'hail' is not one of"):
        read_page(write_page(tmp_path, PAGE.replace("heal\n", "hail\n")))
    with pytest.raises(AdminError, match="no step"):
        read_page(write_page(tmp_path, "# Title\n\nText.\n"))

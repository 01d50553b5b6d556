"""The merge of FT.SEARCH refuses damaged parts, and needs none of the libraries of an index."""

import subprocess
import sys

import pytest

from starling.cluster.search.collecting.merging import merge_page
from starling.cluster.search.collecting.pages import HEADER, Header
from starling.cluster.spec.errors import CommandError
from starling.protocol.resp.primitives import encode_command

START = HEADER.pack(*Header(total=1, blocks=1, offset=0, limit=10, nearest=0, width=1, is_descending=False))
BLOCK = encode_command([b"rank", b"", b"$1\r\nk\r\n"])
BAD_BLOCKS = BLOCK[:-3], BLOCK * 2, b"?", b":1\r\n", b"*0\r\n", b"*3\r\n" + b":1\r\n" * 3


def test_a_later_release_can_extend_the_header():
    with pytest.raises(StopIteration) as end:
        next(merge_page([[START + b"more", BLOCK]], 2))
    assert end.value.value == b"*2\r\n:1\r\n$1\r\nk\r\n"


@pytest.mark.parametrize("part", [[], [START], [START[:-1], BLOCK], *([START, each] for each in BAD_BLOCKS)])
def test_a_damaged_part_is_an_error(part):
    with pytest.raises(CommandError, match="damaged"):
        list(merge_page([[START, BLOCK], part], 2))


@pytest.mark.slow
def test_an_entry_node_imports_no_large_library():
    code = "import sys, starling.cluster.commands.search.queries; print(*sys.modules)"
    assert not {b"pyroaring", b"numpy"} & {*subprocess.check_output([sys.executable, "-c", code]).split()}

"""A type is loaded by its first command, and not before. Only a new process can show that."""

import sys

import pytest

from starling.protocol.value_types import KNOWN
from tests.support.local import Local  # noqa: F401 - importing it announces the types
from tests.support.process import output_of

FIRST_WRITES = {
    b"ReJSON-RL": "JSON.SET k $ 1",
    b"trietype0": "FT.SUGADD k word 1",
    b"MBbloom--": "BF.ADD k a",
    b"MBbloomCF": "CF.ADD k a",
    b"CMSk-TYPE": "CMS.INITBYDIM k 5 5",
    b"TopK-TYPE": "TOPK.RESERVE k 1",
    b"TDIS-TYPE": "TDIGEST.CREATE k",
    b"TSDB-TYPE": "TS.ADD k 1 1",
    b"array": "ARSET k 0 a",
}
PROGRAM = """
import sys
from tests.support.local import Local
from starling.protocol.value_types import DECLARED
local = Local()
print(*sorted(each.name.decode() for each in DECLARED.values()))
for request in sys.argv[1:]:
    local.call(*request.split())
    print(local.raw("TYPE", "k").strip().decode(), local.call("DUMP", "k") > b"", local.call("DEL", "k"))
"""


@pytest.mark.slow
def test_each_type_works_after_its_first_write_and_is_not_loaded_before():
    at_start, *types = output_of(sys.executable, "-c", PROGRAM, *FIRST_WRITES.values()).splitlines()
    assert at_start == "ReJSON-RL trietype0"
    assert types == [f"+{name.decode()} True 1" for name in FIRST_WRITES]
    assert FIRST_WRITES.keys() == KNOWN.keys()

"""The sections of `starling bench --workloads`, indexed by the names that `--only` accepts.

They have no time limit, because a geometric mean of only some rows would mislead.
"""

from __future__ import annotations

from functools import partial

from starling.tools.bench.harness.run import Section
from starling.tools.bench.workloads.aged import aged_ids, run_aged
from starling.tools.bench.workloads.commands import COMMANDS, SCRIPTS
from starling.tools.bench.workloads.cpu import run_cases
from starling.tools.bench.workloads.defaults import (
    common_cases,
    durable_cases,
    run_commands,
    run_common,
    run_durable,
)
from starling.tools.bench.workloads.deployed import deployed_ids, run_deployed
from starling.tools.bench.workloads.documents import document_ids, run_documents
from starling.tools.bench.workloads.empty import empty_ids, run_empty
from starling.tools.bench.workloads.flatness import flatness_ids, growth_ids, run_flatness, run_growth
from starling.tools.bench.workloads.instructions import instruction_ids, run_instructions
from starling.tools.bench.workloads.large import large_ids, run_large
from starling.tools.bench.workloads.lua_library import LIBRARY
from starling.tools.bench.workloads.mixes import MIXES
from starling.tools.bench.workloads.production import production_ids, run_production
from starling.tools.bench.workloads.search import run_search, search_ids
from starling.tools.bench.workloads.shapes import run_shapes, shapes
from starling.tools.bench.workloads.sharded_search import run_sharded_search, sharded_search_ids
from starling.tools.bench.workloads.types import TYPES
from starling.tools.bench.workloads.waits import run_waits, wait_ids

WORKLOADS = {
    "deployed": Section("Three nodes with an AOF, without pipelining", run_deployed),
    "common": Section("CPU time of the most common requests", run_common),
    "durable": Section("CPU time per request with the default durability", run_durable),
    "commands": Section("CPU time per request", run_commands),
    "lua": Section("CPU time per script call", partial(run_cases, cases=SCRIPTS)),
    "library": Section("CPU time of 200 calls of a Lua function", partial(run_cases, cases=LIBRARY)),
    "mixes": Section("CPU time per request in application mixes", partial(run_cases, cases=MIXES)),
    "production": Section("CPU time under production settings", run_production),
    "shapes": Section("Memory per item", run_shapes),
    "aged": Section("Memory of aged data", run_aged),
    "waits": Section("Waits of a GET during heavy work", run_waits),
    "large": Section("Single large commands", run_large),
    "growth": Section("Growth of a command's cost with ten times the data", run_growth),
    "empty": Section("An empty node", run_empty),
    # These run only if they are named. They need a Redis with modules, several gigabytes, or Valgrind.
    "json": Section("JSON documents", run_documents, is_optional=True),
    **{name: Section(each.TITLE, each.run, is_optional=True) for name, each in TYPES.items()},
    "search": Section("Search", run_search, is_optional=True),
    "sharded-search": Section("Search across shards", run_sharded_search, is_optional=True),
    "flat": Section("Growth of the cost per item with the size of the data", run_flatness, is_optional=True),
    "instructions": Section("Instructions and cache misses per request", run_instructions, is_optional=True),
}


def row_ids() -> dict[str, list[str]]:
    """Returns the IDs of each section's rows. They do not depend on the size of the data."""
    cases = {"commands": COMMANDS, "lua": SCRIPTS, "library": LIBRARY, "mixes": MIXES}
    cases |= {"common": common_cases(), "durable": durable_cases()}
    found = {name: [case.id for case in each] for name, each in cases.items()}
    found |= {"deployed": deployed_ids(), "production": production_ids(), "instructions": instruction_ids()}
    found |= {"growth": growth_ids(), "empty": empty_ids(), "aged": aged_ids(), "waits": wait_ids()}
    found |= {"json": document_ids(), "search": search_ids(), "sharded-search": sharded_search_ids()}
    found |= {name: each.ids() for name, each in TYPES.items()}
    return found | {"shapes": list(shapes(1)), "large": large_ids(1), "flat": flatness_ids()}

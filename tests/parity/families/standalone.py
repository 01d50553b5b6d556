"""The families on which a cluster is compared with a standalone redis-server."""

from tests.parity import lua_programs
from tests.parity.families import (
    bitmaps,
    blocking,
    geo,
    hyperloglogs,
    keys,
    lists,
    sets,
    sorted_sets,
    sorting,
    streams,
    strings,
    tracking,
    transactions,
)

FAMILIES = {
    "bitmaps": bitmaps.FAMILY,
    "blocking": blocking.FAMILY,
    "functions": lua_programs.functions(lua_programs.MADE),
    "geo": geo.FAMILY,
    "hyperloglogs": hyperloglogs.FAMILY,
    "keys": keys.FAMILY,
    "lists": lists.FAMILY,
    "scripts": lua_programs.SCRIPTS,
    "sets": sets.FAMILY,
    "sorted_sets": sorted_sets.FAMILY,
    "sorting": sorting.FAMILY,
    "streams": streams.FAMILY,
    "strings": strings.FAMILY,
    "tracking": tracking.TRACKING,
    "transactions": transactions.FAMILY,
}

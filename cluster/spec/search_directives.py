"""Declares the directives of Search that Redis 8 has too. FT.CONFIG shows them under their older names.

They apply only to queries, so that no setting changes what a stored definition means.
"""

from __future__ import annotations

from starling.cluster.spec.option_kinds import LONG_MAX, Choice, Integer

UNLIMITED = 1 << 31


class SearchDirectives:
    """The declarations, which `make docs` reads like those of directives.py."""

    # Search
    search_default_dialect = Integer(1, 1, 4)
    """The dialect of a query without DIALECT."""
    search_timeout = Integer(30_000, 0, LONG_MAX)
    """Milliseconds after which a query without TIMEOUT fails. 0 means never. The default is half of the
    time for which a busy node answers pings, so that a query in MULTI causes no failover.
    """
    search_on_timeout = Choice("fail", "return fail")
    search_max_search_results = Integer(1_000_000, 0, LONG_MAX, most=UNLIMITED)
    """Maximum offset and count in the LIMIT of FT.SEARCH. Below the default, every page also ends there."""
    search_max_aggregate_results = Integer(UNLIMITED, 0, LONG_MAX, most=UNLIMITED)
    """Maximum count in a LIMIT of FT.AGGREGATE. A result without a cursor is cut to so many rows."""
    search_min_prefix = Integer(1, 1, LONG_MAX, most=UNLIMITED)
    """A prefix, suffix or infix term with fewer bytes matches nothing."""
    search_max_prefix_expansions = Integer(UNLIMITED, 1, LONG_MAX, most=UNLIMITED)
    """A pattern or fuzzy term matches only so many words of each field, the first in byte order."""
    search_cursor_max_idle = Integer(300_000, 1, LONG_MAX)
    """Default and maximum milliseconds for which an unused cursor is kept."""

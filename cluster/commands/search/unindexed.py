"""FT._UNINDEXED, from which `starling status` names the documents that searches miss."""

from __future__ import annotations

from starling.cluster.commands.search.access import may_access
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.protocol.resp.types import Reply


# Like FT.CONFIG, it is about the node that gets it, so it is not in the group of the other FT commands.
@command("FT._UNINDEXED", "", group="server", since="8.0.0", acl="SEARCH", complexity="O(N) for N indexes")
def list_unindexed(ctx: Context) -> Reply:
    """Returns the indexes that cannot index some of this node's documents."""
    # Each item has the number of such documents. The index, a key and its error follow if the user may
    # read that index.
    items: list[Reply] = []
    for index, found in ctx.server.search.unindexed():
        details = index.schema.name, found.key, found.error.encode(errors="replace")
        items.append([found.documents, *(details if may_access(ctx, index.schema) else ())])
    return items

"""Repeats a step across failovers, reading the topology again before each new attempt."""

from __future__ import annotations

from collections.abc import Callable

from starling.tools.admin.client import AdminError, ServerError, UnreachableError
from starling.tools.admin.form import cluster_info
from starling.tools.admin.topology import Cluster, Member
from starling.tools.admin.waiting import WaitTimeoutError, wait_until

RETRY_S = 45.0
"""How long a step may fail without progress: three times the default cluster-node-timeout."""

_TRANSIENT_CODES = {
    *("NOREPLICAS", "CLUSTERDOWN", "LOADING", "MASTERDOWN", "READONLY", "UNBLOCKED"),
    *("IOERR", "MOVED", "ASK", "TRYAGAIN", "BUSY"),
}
_STALE_TOPOLOGY = (
    "SETSLOT only with",
    "Target node is not a",
    "not the owner of",
    "already the owner of",
    "already migrating",
    "still hold keys",
    "know about node",
    "Unknown node",
)
_FROM_TARGET = "ERR Target instance replied with error: "


class UnstableClusterError(AdminError):
    """The cluster is in a state, such as a failover, in which it is not safe to go on yet."""


def require_serving(cluster: Cluster, member: Member) -> None:
    """Raises UnstableClusterError unless the node reports cluster_state:ok."""
    if cluster_info(cluster.client(member)).get("cluster_state") != "ok":
        raise UnstableClusterError(f"{member.title} reports that the cluster is down")


def is_transient(error: AdminError) -> bool:
    """Whether a later attempt may succeed. The failed command may or may not have taken effect."""
    if not isinstance(error, ServerError):
        return isinstance(error, UnreachableError | UnstableClusterError)
    code = error.reply.removeprefix(_FROM_TARGET).split(" ", 1)[0]
    return code in _TRANSIENT_CODES or any(text in error.reply for text in _STALE_TOPOLOGY)


def retry(cluster: Cluster, attempt: Callable[[], None], work_done: Callable[[], int]) -> None:
    """Calls `attempt` until it returns. Raises its error if that is permanent, and AdminError once RETRY_S
    have passed in which `work_done` has not grown."""
    failure = ""

    def once() -> str:
        nonlocal failure
        try:
            if failure:
                cluster.reload()
            attempt()
        except AdminError as error:
            if not is_transient(error):
                raise
            failure = str(error)
            return failure
        return ""

    while True:
        before = work_done()
        try:
            wait_until("the cluster to recover", once, RETRY_S)
        except WaitTimeoutError as error:
            if work_done() == before:
                raise AdminError(f"gave up after retrying for {RETRY_S:.0f} s: {failure}") from error
        else:
            return

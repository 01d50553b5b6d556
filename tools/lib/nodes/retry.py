"""Retries a step of a slot migration or repair that failed for a transient reason, such as a failover.

The cluster's topology is read again before each new attempt.
"""

from __future__ import annotations

from collections.abc import Callable

from starling.tools.lib.client.connection import ServerError, UnreachableError
from starling.tools.lib.client.refusals import Refusal
from starling.tools.lib.client.waiting import await_result, wait_until
from starling.tools.lib.console.output import say
from starling.tools.lib.errors import AdminError, WaitTimeoutError
from starling.tools.lib.nodes.topology import Cluster, Member, cluster_info

RETRY_S = 45.0
"""How long a failing migration or repair step is retried while it makes no progress. It is three times the
default cluster-node-timeout.
"""

_TRANSIENT_CODES = {
    *("NOREPLICAS", "CLUSTERDOWN", "LOADING", "MASTERDOWN", "READONLY", "UNBLOCKED"),
    *("IOERR", "MOVED", "ASK", "TRYAGAIN", "BUSY", "UNCERTAIN"),
}
_STALE_TOPOLOGY = (
    Refusal.SETSLOT_ON_REPLICA.value,
    "Target node is not a",
    "not the owner of",
    "already the owner of",
    "already migrating",
    "still hold keys",
    "know about node",
    Refusal.UNKNOWN_NODE.value,
    # These refuse an atomic migration.
    "not allowed on replica",
    "only be used on primary",
    "not served by this node",
    "different source nodes",
    "multiple shards",
    "slot has no owner",
    "another ASM task",
    "overlapping import",
    "already importing",
    "slot migration",
)
_FROM_TARGET = "ERR Target instance replied with error: "


class UnstableClusterError(AdminError):
    """A slot migration or repair cannot safely continue yet, for example during a failover, and should
    retry.
    """


def require_serving(cluster: Cluster, member: Member) -> None:
    """Raises UnstableClusterError unless the node reports cluster_state:ok."""
    if cluster_info(cluster.client(member)).get("cluster_state") != "ok":
        raise UnstableClusterError(f"{member.title} reports that the cluster is down")


def is_transient(error: AdminError) -> bool:
    """Whether the error is temporary (a lost connection, a failover, a stale view of the slots), so that a
    retry may succeed. The failed command may or may not have taken effect.
    """
    if not isinstance(error, ServerError):
        return isinstance(error, UnreachableError | UnstableClusterError)
    code = error.reply.removeprefix(_FROM_TARGET).split(" ", 1)[0]
    return code in _TRANSIENT_CODES or any(text in error.reply for text in _STALE_TOPOLOGY)


def is_unavailable(error: AdminError) -> bool:
    """Like is_transient(), for a server that we sync from, which may have become a replica without a link."""
    return is_transient(error) or (isinstance(error, ServerError) and error.code == "NOMASTERLINK")


def await_target[T](step: Callable[[], T]) -> T:
    """Runs a step of a restore or import, repeating it while it fails for a transient reason."""
    return await_result("the target", step, is_transient, RETRY_S, say)


def retry(cluster: Cluster, attempt: Callable[[], None], work_done: Callable[[], int]) -> None:
    """Calls `attempt` until it succeeds, reloading the cluster's topology after each transient error. Other
    errors propagate.

    The `work_done` callback returns a progress counter. If RETRY_S seconds of retries do not increase that
    counter, this function gives up and raises AdminError.
    """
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

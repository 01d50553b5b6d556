"""The protocol events at which faults can start, recognized by the lines that a node logs."""

from __future__ import annotations

VOTE, WON, EPOCH, SYNCED, AGREED = "vote", "won election", "granted epoch", "finished sync", "in-sync set"
VOTERS = "list of voters"
LOG_LEVEL = "verbose"
LOG_TEXTS = {
    "Failover auth granted to": VOTE,
    "Failover election won": WON,
    "after re-election": WON,
    "granted by a majority": EPOCH,
    "sync: Finished with success": SYNCED,
    "accepted a Partial Resynchronization": SYNCED,
    "Agreed in-sync set": AGREED,
    "The voters are now": VOTERS,
}


def event_in(line: str) -> str:
    """Returns the event that a log line reports, or ""."""
    return next((event for text, event in LOG_TEXTS.items() if text in line), "")

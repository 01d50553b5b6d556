"""Exits with code 1 if a rolling update would stop a shard's last live copy, or a voter that is needed,
or if the running pods are too old for it.

Usage: last_copies.py PODS WAIT_SECONDS STATUS_COMMAND...

The StatefulSet controller replaces pods from the highest ordinal down, and waits for each to become ready.
With `podManagementPolicy: Parallel` it ignores unready pods of lower ordinal. A shard with one live copy is
therefore safe only if a pod of higher ordinal becomes its second copy first.

This script is part of the chart, so that it does not depend on the version of the image.
"""

import json
import subprocess
import sys
import time
from typing import Any

Member = dict[str, Any]

ADVICE = """\
Nothing was changed. Bring back the missing pods and repeat the upgrade. If they need this upgrade:
  1. Upgrade with updateStrategy=OnDelete, which restarts no pod.
     If Helm 4 reports an invalid spec.updateStrategy, add --server-side=false.
  2. Delete the pods that are not ready. They return with the new settings.
  3. Upgrade with updateStrategy=RollingUpdate.
To stop these copies anyway, set checkJob.allowDowntime=true. Without volumes, that loses their data."""


def pod(member: Member) -> str:
    return str(member["hostname"]).partition(".")[0]


def ordinal(member: Member) -> int:
    number = pod(member).rpartition("-")[2]
    return int(number) if number.isdigit() else -1


def is_live_copy(member: Member) -> bool:
    # `in_sync` is None without a coordinator, and for a replica whose primary is down.
    return member["health"] == "ok" and (member["role"] != "replica" or member["in_sync"] is not False)


def endangered(status: dict[str, Any], pods: int) -> list[str]:
    """Returns the names of the pods that the update would stop while they are a shard's last live copy."""
    members = status["members"]
    shards = [[each for each in members if each["shard"] == one["shard"]] for one in members if one["slots"]]
    in_shards = [each for shard in shards for each in shard]
    # A pod that lost its volume has two members until the old one is removed.
    live = {ordinal(each) for each in in_shards if is_live_copy(each)}
    lone = []
    for shard in shards:
        copies = [each for each in shard if is_live_copy(each)]
        returning = {ordinal(each) for each in shard} - live
        if len(copies) == 1 and not any(ordinal(copies[0]) < each < pods for each in returning):
            others_failed = all(each["health"] == "fail" for each in shard if each is not copies[0])
            lone.append((copies[0], others_failed and copies[0]["role"] == "primary"))
    # Spares and new pods are not ready while a shard has only failed replicas, unless the autopilot pauses.
    taken = {ordinal(each) for each in members if each in in_shards or each["leaving"]}
    free = set() if status["paused"] else set(range(pods)) - taken
    return [
        pod(copy)
        for copy, gets_spare in lone
        if not gets_spare or sum(each > ordinal(copy) for each in free) < len(lone)
    ]


def needed_voters(status: dict[str, Any], pods: int) -> list[str]:
    """Returns the pod that the update would stop while the majority of the listed voters depends on it."""
    ids = status.get("voters", ())
    voters = [each for each in status["members"] if each["id"] in ids]
    live = sorted((each for each in voters if each["health"] in ("ok", "loading")), key=ordinal)
    if len(live) != len(ids) // 2 + 1 or any(ordinal(live[-1]) < ordinal(each) < pods for each in voters):
        return []
    return [pod(live[-1])]


def danger(status: dict[str, Any], pods: int) -> str:
    """Returns what the update would stop although the cluster needs it, or ""."""
    if found := endangered(status, pods):
        return f"the last live copy of a shard: {', '.join(found)}"
    if found := needed_voters(status, pods):
        return f"a voter without which there is no majority: {found[0]}"
    return ""


def refusal(status: dict[str, Any]) -> str:
    """Returns why the restarted pods would refuse the running ones, or ""."""
    for finding in status.get("findings", ()):
        if finding["code"] in ("older-release", "open-bus") and finding["severity"] == "critical":
            return f"{finding['text']}. {finding['remedies'][0]['action']}."
    return ""


def main(pods: str, wait_s: str, *status_command: str) -> int:
    deadline_s = time.monotonic() + float(wait_s)
    found = ""
    while True:
        done = subprocess.run(status_command, stdout=subprocess.PIPE, check=False)
        status = json.loads(done.stdout) if done.returncode == 0 else None
        if status and (refused := refusal(status)):
            print(f"{refused} Nothing was changed.")
            return 1
        if status and not (found := danger(status, int(pods))):
            print("The rolling update stops no shard's last live copy.")
            return 0
        if time.monotonic() >= deadline_s:
            break
        time.sleep(2)
    if not found:
        print("The cluster's status cannot be read, so the upgrade goes ahead: it may be the repair.")
        return 0
    print(f"The rolling update would stop {found}.\n{ADVICE}")
    return 1


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))

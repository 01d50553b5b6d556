"""`make model`: checks the named configurations, or all. Named ones also print their counterexample."""

from __future__ import annotations

import shutil
import sys

from tests.model.configurations import ALL, QUICK
from tests.model.spin import HOLDS, IncompleteSearchError, search


def main(names: list[str]) -> str | None:
    if not (shutil.which("spin") and shutil.which("gcc")):
        return "The model needs spin and gcc: apt-get install spin gcc"
    if unknown := sorted({*names} - ALL.keys()):
        return f"Unknown configuration {unknown[0]}. Choose from: {', '.join(ALL)}"
    failed = []
    for name in names or ALL:
        try:
            is_large = name not in QUICK and ALL[name].outcome == HOLDS
            result = search(ALL[name].model, ALL[name].constants(), optimize=is_large)
        except IncompleteSearchError as error:
            return f"The search of {name} did not complete:\n{error}"
        if result.outcome != ALL[name].outcome:
            failed.append(name)
        verdict = "FAIL" if name in failed else "ok"
        print(f"{verdict:4} {name:48} {result.states:10,} states  {result.outcome}", flush=True)
        if result.trail and (names or name in failed):
            print(*result.trail, sep="\n")
    return f"Unexpected outcome: {', '.join(failed)}" if failed else None


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))

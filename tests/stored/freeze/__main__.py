"""Has a commit write the samples of its format version: python -m tests.stored.freeze VERSION COMMIT"""

from __future__ import annotations

import argparse
import shutil
import tempfile
from contextlib import closing
from functools import partial
from pathlib import Path

from tests.stored.freeze import clusters, servers, shared
from tests.stored.freeze.release import Release, check_out
from tests.stored.samples import pack, path_of


def since(version: int) -> range:
    return range(version, 1000)


SAMPLES = {
    "server": (since(1), servers.server),
    "pair": (since(3), servers.pair),
    "sharded": (since(1), clusters.sharded),
    "unsharded": (since(4), clusters.unsharded),
    "moving": (since(3), clusters.moving),
    "moving-in-snapshots": ([3], partial(clusters.moving, appendonly="no")),
    "chart": ([3], clusters.chart),
    "volumes": ([3], clusters.volumes),
    "import-in-snapshots": (since(4), clusters.import_in_snapshots),
    "import-in-aofs": (since(4), clusters.import_in_aofs),
    "import-in-shards": (since(7), clusters.import_in_shards),
    "edits-unsharded": (since(5), partial(shared.edits, shape=shared.UNSHARDED)),
    "edits-sharded": (since(5), partial(shared.edits, shape=shared.SHARDED)),
    "rules": ([7, 8], shared.rules),
    **{f"rules-{each}": ([7, 8], partial(shared.rules, variant=each)) for each in shared.VARIANTS},
}
"""The versions that have each sample, and the function that writes it."""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("version", type=int)
    parser.add_argument("commit")
    parser.add_argument("names", nargs="*", help="the samples to write; by default those that are missing")
    args = parser.parse_args()
    wanted = [name for name, (versions, _) in SAMPLES.items() if args.version in versions]
    work = Path(tempfile.mkdtemp(prefix="sample-")).resolve()
    print(f"If this fails, the logs are in {work}.")
    check_out(args.commit, work / "source")
    for name in args.names or [each for each in wanted if not path_of(args.version, each).exists()]:
        (folder := work / name).mkdir()
        with closing(Release(args.version, work / "source", folder)) as release:
            record = SAMPLES[name][1](release)
        pack(folder, record | {"commit": args.commit}, path_of(args.version, name))
        print(f"Wrote {name}.")
    shutil.rmtree(work)


if __name__ == "__main__":
    main()

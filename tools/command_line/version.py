"""The output of `starling --version`."""

import platform

from starling.cluster.spec.version import REDIS_VERSION, STARLING_VERSION
from starling.hot_path import IS_COMPILED


def print_version() -> None:
    build = "compiled" if IS_COMPILED else "pure-Python"
    details = f"{build} build, Python {platform.python_version()}, compatible with Redis {REDIS_VERSION}"
    print(f"starling {STARLING_VERSION} ({details})")

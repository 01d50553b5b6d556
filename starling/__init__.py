"""Starling: a decentralised, Redis-Cluster-compatible key-value store."""

from starling import ctrl_c as ctrl_c
from starling.hot_path import IS_COMPILED as IS_COMPILED
from starling.hot_path import LACKS_LINKS, PACKAGE

if LACKS_LINKS:
    __path__.append(str(PACKAGE.parent))

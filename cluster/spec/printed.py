"""Moved to errors.py."""

from starling.cluster.spec.errors import SHOWN_BYTES as SHOWN_BYTES
from starling.cluster.spec.errors import printed as printed

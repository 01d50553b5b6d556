"""Moved to errors.py."""

from starling.cluster.spec.errors import QUOTED_BYTES_MAX as QUOTED_BYTES_MAX
from starling.cluster.spec.errors import c_string as c_string

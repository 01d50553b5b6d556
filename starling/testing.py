"""The public API for tests that start and break Starling clusters. See docs/testing.md."""

from starling.tools.admin.client import AdminError
from starling.tools.testing.cluster import Cluster
from starling.tools.testing.node import Node
from starling.tools.testing.options import Options
from starling.tools.testing.writes import Writes

__all__ = ["AdminError", "Cluster", "Node", "Options", "Writes"]

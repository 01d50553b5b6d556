"""The public API for starting Starling nodes and clusters and injecting faults. See docs/testing.md."""

from starling.tools.lib.errors import AdminError
from starling.tools.testing.cluster import Cluster
from starling.tools.testing.node import Node
from starling.tools.testing.options import Options
from starling.tools.testing.server import Server
from starling.tools.testing.writes import Writes

__all__ = ["AdminError", "Cluster", "Node", "Options", "Server", "Writes"]

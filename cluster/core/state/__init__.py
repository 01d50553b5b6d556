"""The parts of a node's cluster state. Each is changed only by its own methods."""

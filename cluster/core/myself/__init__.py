"""Changes and announces this node's own role, config epoch and address."""

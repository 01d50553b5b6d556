"""Forms a cluster, and adds, removes and fails over its nodes."""

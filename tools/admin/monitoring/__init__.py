"""Shows what a cluster is doing, for `starling events` and `starling hot`."""

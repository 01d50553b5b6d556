"""`starling check --data`: compares replicas with their primaries, and repairs those that differ."""

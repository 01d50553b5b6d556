"""What queries over many keys share: time slices, and the fan-out to all shards."""

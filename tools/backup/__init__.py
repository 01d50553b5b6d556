"""`starling backup`, which works with Starling, Redis and Valkey."""

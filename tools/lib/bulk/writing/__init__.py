"""Writes keys to the shards that own them, and verifies them."""

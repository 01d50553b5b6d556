"""Bloom filters, with the hashes and formats of RedisBloom."""

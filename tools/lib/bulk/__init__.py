"""Reads and writes keys in bulk, with Starling, Redis and Valkey."""

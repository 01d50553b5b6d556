"""Keeps the documents of each index in line with the keys, and gives queries a snapshot of them."""

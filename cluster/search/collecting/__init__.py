"""Selects the results of FT.SEARCH, loads their values, and merges those of shards."""

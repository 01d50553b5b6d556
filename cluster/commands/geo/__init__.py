"""Geospatial commands, which store coordinates as the scores of a sorted set."""

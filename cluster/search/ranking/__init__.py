"""Scores the documents that a query has found."""

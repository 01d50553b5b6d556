"""The query language: its syntax tree and parser."""

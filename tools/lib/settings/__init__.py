"""Reads and changes the directives, users and function libraries of a whole cluster."""

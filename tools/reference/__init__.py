"""Generates the reference pages for `make docs`."""

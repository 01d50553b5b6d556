"""Commands for server-side scripts and functions."""

"""Applies the users, directives and function libraries that a cluster shares, and changes them."""

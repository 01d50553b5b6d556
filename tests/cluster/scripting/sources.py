"""Builds the source of a minimal function library."""

from __future__ import annotations


def library(name: str, function: str = "") -> bytes:
    return f"#!lua name={name}\nredis.register_function('{function or name}', function() end)".encode()

"""Scripting: the sandboxed Lua runtime, the script cache, and function libraries in Lua and Python."""

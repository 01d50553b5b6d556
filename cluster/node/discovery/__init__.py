"""The file operations that cluster discovery needs."""

"""The index structure of each field type."""

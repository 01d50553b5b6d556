"""`starling archive`: continuous backup. docs/internals/archive.md describes its design."""

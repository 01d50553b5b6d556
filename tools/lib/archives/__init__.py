"""The format of an archive, and the restore points in one. docs/reference/formats.md describes it."""

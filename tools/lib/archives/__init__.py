"""The format of an archive, and the restore points in one. docs/internals/formats.md describes it."""

"""JSON documents: their storage, their parser and paths. See docs/internals/json.md."""

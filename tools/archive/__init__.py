"""`starling archive`: continuous backup. docs/reference/formats.md describes what it stores."""

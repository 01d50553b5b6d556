"""The values and records that the core stores, receives and returns. They know no protocol."""

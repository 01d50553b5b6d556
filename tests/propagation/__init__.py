"""A property test: after any commands, every copy of the data equals the primary's."""

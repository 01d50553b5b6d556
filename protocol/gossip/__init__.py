"""The wire format of Starling's cluster bus, which is not compatible with Redis's."""

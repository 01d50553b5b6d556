"""The production implementation of World, built on uvloop and the operating system."""

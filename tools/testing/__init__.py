"""Implements `starling.testing`: clusters of real processes with fault injection, for application tests."""

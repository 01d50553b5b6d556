"""Spreads facts to all members: rumors for speed, and anti-entropy to repair what rumors miss."""

"""Slot ownership, slot migration and request routing."""

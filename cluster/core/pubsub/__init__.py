"""Carries PUBLISH and SPUBLISH messages between nodes."""

"""Keeps the changes that commands make to this node's users and passwords, and saves its config files."""

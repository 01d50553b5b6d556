"""Access control lists: users, their passwords and their permissions."""

"""Client connections, their listening ports and their memory limits."""

"""How the coordinator reaches the members and counts them, for the autopilot and the shared state."""

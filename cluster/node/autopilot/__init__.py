"""The part of the autopilot that needs the data: measuring slots, moving them, and the link to the core."""

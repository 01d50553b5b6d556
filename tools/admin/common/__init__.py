"""What all admin tools use: waiting, progress, units and slot ranges."""

"""Talks to the user: output, advised commands, progress, units, confirmations and Ctrl-C."""

"""Parses the command line of `starling`, and runs the chosen subcommand."""

"""The subcommands for a self-managing cluster: status, scale, drain, pause and resume."""

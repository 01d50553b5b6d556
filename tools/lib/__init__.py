"""The libraries on which the subcommands stand. docs/internals/architecture.md lists their layers."""

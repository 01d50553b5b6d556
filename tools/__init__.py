"""The `starling` command line tool and its subcommands."""

"""The errors that end a subcommand with a message instead of a traceback."""


class AdminError(Exception):
    """A subcommand cannot continue. The message is a single line that is shown to the user."""


class WaitTimeoutError(AdminError):
    """The condition of wait_until() was not met in time."""

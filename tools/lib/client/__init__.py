"""Talks to one server: the connection, its login and TLS options, error replies and waiting."""

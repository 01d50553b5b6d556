"""The FT commands, with the replies and errors of RediSearch 2.10."""

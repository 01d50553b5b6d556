"""The state shared by command handlers: the Server and Context objects, statistics, memory accounting and the
AOF buffer.
"""

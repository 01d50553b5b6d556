"""Declarations that the other layers share: commands, configuration directives, error replies and version
numbers.
"""

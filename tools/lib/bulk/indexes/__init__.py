"""Carries the definitions of search indexes from one server to another."""

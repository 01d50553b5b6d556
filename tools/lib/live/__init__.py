"""Monitors the nodes of a running cluster for `top` and the dashboard, and runs actions on them."""

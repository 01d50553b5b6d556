"""The autopilot of a self-managing cluster: an elected coordinator brings the cluster to its wanted shape,
one step at a time. See docs/internals/autopilot.md.
"""

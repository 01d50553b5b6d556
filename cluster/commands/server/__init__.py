"""Server commands: configuration, ACL, persistence, statistics, introspection and debugging."""

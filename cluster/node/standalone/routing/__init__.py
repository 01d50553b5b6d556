"""standalone-port in a sharded cluster, where any node routes requests to the owners of their slots."""

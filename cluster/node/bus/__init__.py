"""The cluster bus: UDP datagrams and TCP links between nodes, optionally encrypted with a shared secret."""

"""Failover: elections, CLUSTER FAILOVER, config epochs, and the rules that restrict promotion to replicas
with every acknowledged write (cluster-write-acks).
"""

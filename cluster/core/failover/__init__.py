"""Failover: elections, CLUSTER FAILOVER, epoch grants, and the rules that restrict promotion to replicas
with every acknowledged write (cluster-write-acks).
"""

"""Failover. Each of handover/, elections/, voter_lists/ and write_acks/ builds on those after it."""

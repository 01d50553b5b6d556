"""The one verdict on a cluster's health: findings, derived from what the nodes report."""

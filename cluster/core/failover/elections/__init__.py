"""Elections: when a replica may replace its primary, and how it gets the votes."""

"""Plans, runs and repairs slot migrations."""

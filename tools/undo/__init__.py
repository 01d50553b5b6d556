"""`starling undo`: gives the keys that changed in a period their earlier state, from an archive."""

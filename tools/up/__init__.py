"""`starling up` and `starling down`: run a whole cluster on this machine."""

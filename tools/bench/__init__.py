"""`starling bench`: measures Starling side by side with redis-server."""

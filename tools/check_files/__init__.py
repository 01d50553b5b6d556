"""`starling check-aof` and `check-rdb`, which check data files without a server."""

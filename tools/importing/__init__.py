"""`starling import`: moves a running Redis or Valkey server into a Starling cluster."""

"""`starling restore`: loads a backup, an archive or RDB files into Starling, Redis or Valkey."""

"""String commands, including the types stored in strings: counters, bitmaps and HyperLogLogs."""

"""Encoders and decoders for RESP, RDB, AOF, PSYNC and the cluster bus. They do no I/O and read no clock."""

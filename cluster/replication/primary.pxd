# Each flush of the stream and each ack calls this module, so it is compiled, although without C types.

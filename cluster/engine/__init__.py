"""Command execution: lookup, pre-execution checks, the handler call and propagation of writes."""

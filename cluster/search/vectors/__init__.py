"""The parts of a VECTOR field: its formats, storage, compact codes and distance loops."""

"""Records the operations of clients, and checks them for linearizability."""

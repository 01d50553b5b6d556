"""`starling chaos`: injects faults into a cluster of real processes and checks that no write is lost."""

"""The sections that `starling bench` runs without `--workloads`. catalog.py lists them."""

"""The home shard as the clients of sentinel-port see it: its instances, and events about them."""

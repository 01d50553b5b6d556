"""The rules by which slots are shared among shards. planning/balance.py applies them."""

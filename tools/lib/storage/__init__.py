"""Storage locations, which are folders or object storage, and the files of a backup in them."""

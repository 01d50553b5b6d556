"""`starling dashboard`: a live view of a cluster in the browser."""

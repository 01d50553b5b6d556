"""`starling dashboard --play`: fault injection and guided scenes on a cluster on this machine."""

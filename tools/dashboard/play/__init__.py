"""`starling dashboard --play`: fault injection and step-by-step failure demos on a cluster on this
machine.
"""

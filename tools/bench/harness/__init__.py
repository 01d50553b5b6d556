"""What both benchmark suites measure with: servers, load, probes, and the rounds that give a row."""

"""Plays scenarios of faults on real processes, for `starling chaos` and `dashboard --play`."""

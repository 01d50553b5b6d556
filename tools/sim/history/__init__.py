"""Histories: clients record their operations on a simulated cluster while faults strike and admin tools run.

phases.py and the fault engine (faults.py) serve every kind of cluster. run.py applies them to one that is
formed by hand, for `starling sim history`.
"""

"""The suggestion dictionaries of FT.SUGADD and FT.SUGGET."""

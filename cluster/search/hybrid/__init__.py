"""FT.HYBRID: fuses the results of a text query and a vector query, and runs aggregation stages on them."""

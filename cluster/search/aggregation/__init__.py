"""FT.AGGREGATE: a pipeline of stages over the matches of a query, and cursors over its result."""

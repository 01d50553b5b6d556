"""Changes who votes, in such a way that any two majorities share a voter."""

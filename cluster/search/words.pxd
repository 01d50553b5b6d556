cpdef folded(word)

cpdef folded(word)
cpdef piece_end(text, start)
cpdef list words_of(piece)

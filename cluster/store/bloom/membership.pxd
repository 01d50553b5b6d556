cpdef bint contains(bytearray data, bytes item) except -1
cpdef int add(bytearray data, bytes item) except -2
cpdef object item_count(bytearray data)
cpdef tuple totals(bytearray data)
cpdef tuple locate(bytearray data, long long offset)

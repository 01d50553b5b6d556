cpdef prefetch(list slots, list requests)

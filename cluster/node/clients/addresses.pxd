cimport cython


@cython.locals(host=str, port=cython.longlong)
cpdef str format_address(tuple address)
@cython.locals(host=str)
cpdef bint is_local(tuple address) except -1

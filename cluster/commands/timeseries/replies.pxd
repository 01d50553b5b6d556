from starling.protocol.resp.builder cimport ReplyBuilder


cpdef int add_rows(ReplyBuilder out, object rows, Py_ssize_t width) except -1
cpdef int add_sample(ReplyBuilder out, object rows) except -1
cpdef int add_labels(ReplyBuilder out, tuple labels) except -1

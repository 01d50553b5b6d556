from starling.protocol.resp.writer cimport encode


cdef object _taken(list flat, object name)
cdef list _result(object id_, dict parts, int protocol)

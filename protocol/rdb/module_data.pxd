from starling.protocol.rdb.source cimport Source

cpdef tuple read_id(Source source)

cpdef bytes encode_frame(unsigned int stream_id, unsigned char kind, unsigned int length, object payload)
cpdef (unsigned int, int, unsigned int) decode_header(bytes data, Py_ssize_t at) noexcept

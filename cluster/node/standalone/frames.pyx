"""The Cython version of frames.py."""

from cpython.buffer cimport PyBUF_SIMPLE, PyBuffer_Release, PyObject_GetBuffer
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.string cimport memcpy

cdef enum:
    HEADER_BYTES = 9


cdef inline void write_u32(unsigned char* at, unsigned int value) noexcept:
    at[0], at[1], at[2], at[3] = value >> 24, value >> 16 & 255, value >> 8 & 255, value & 255


cdef inline unsigned int read_u32(const unsigned char* at) noexcept:
    return <unsigned int>at[0] << 24 | at[1] << 16 | at[2] << 8 | at[3]


cpdef bytes encode_frame(unsigned int stream_id, unsigned char kind, unsigned int length, object payload):
    cdef Py_buffer view
    cdef unsigned char* at
    PyObject_GetBuffer(payload, &view, PyBUF_SIMPLE)
    try:
        frame = PyBytes_FromStringAndSize(NULL, HEADER_BYTES + view.len)
        at = <unsigned char*>PyBytes_AS_STRING(frame)
        write_u32(at, stream_id)
        at[4] = kind
        write_u32(at + 5, length)
        memcpy(at + HEADER_BYTES, view.buf, view.len)
        return frame
    finally:
        PyBuffer_Release(&view)


cpdef (unsigned int, int, unsigned int) decode_header(bytes data, Py_ssize_t at) noexcept:
    cdef const unsigned char* header = <unsigned char*>PyBytes_AS_STRING(data) + at
    return read_u32(header), header[4], read_u32(header + 5)

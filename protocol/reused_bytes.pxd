from cpython.object cimport PyObject

cdef extern from "Python.h":
    """
    static inline char *starling_reset_bytes(PyObject *text, Py_ssize_t size) {
        Py_SET_SIZE(text, size);
        ((PyBytesObject *)text)->ob_shash = -1;
        ((PyBytesObject *)text)->ob_sval[size] = 0;
        return ((PyBytesObject *)text)->ob_sval;
    }
    """
    # Gives a bytes object a new size within its padding, and returns the address of its text.
    char* reset_bytes "starling_reset_bytes" (PyObject* text, Py_ssize_t size)
    Py_ssize_t Py_REFCNT(PyObject* value)

cdef enum:
    REUSED_BYTES_MAX = 319
    PADDING = 15  # A bytes object with a size of 16n + 15 fills its size class of the allocator.


cdef bytes short_lived_bytes(const char* text, Py_ssize_t size)

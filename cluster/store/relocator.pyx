"""Cython version of relocator.py. The caller of a method that moves must update every pointer to the block."""

from cpython.mem cimport PyMem_Free, PyMem_Malloc
from libc.string cimport memcpy

cdef extern from *:
    """
    /* The copy takes over the references in the original's fields, so the original's destructor must not run. */
    static PyObject* move_object(PyObject* old) {
        PyTypeObject* type = Py_TYPE(old);
        PyObject* copy = type->tp_alloc(type, 0);
        if (copy == NULL) return NULL;
        memcpy(copy + 1, old + 1, type->tp_basicsize - sizeof(PyObject));
        if (PyObject_GC_IsTracked(old)) {
            PyObject_GC_UnTrack(old);
            if (!PyObject_GC_IsTracked(copy)) PyObject_GC_Track(copy);
        }
        type->tp_free(old);
        if (type->tp_flags & Py_TPFLAGS_HEAPTYPE) Py_DECREF(type);
        return copy;
    }
    #define is_plain(type) (!(type)->tp_itemsize && !(type)->tp_dictoffset && !(type)->tp_weaklistoffset)
    #define is_movable(object) (Py_REFCNT(object) == 1 && is_plain(Py_TYPE(object)))
    """
    PyObject* move_object(PyObject* old) except NULL
    bint is_movable(PyObject* value)

cdef enum:
    BYTES_PER_WORK = 512  # copying this much takes as long as examining an allocation


cdef class Relocator:
    def __cinit__(self):
        self.step_work = 1

    cdef bint is_misplaced(self, const void* block) noexcept:
        return True

    cdef bint should_move(self, const void* block) noexcept:
        self.budget -= 1
        if block != NULL and self.is_misplaced(block):
            return True
        self.misses += block != NULL
        return False

    cdef void count_move(self, Py_ssize_t size) noexcept:
        self.hits += 1
        self.budget -= 1 + size // BYTES_PER_WORK

    cdef void* move(self, void* block, Py_ssize_t size) noexcept:
        """Returns the block's new address, or the old one if memory is short."""
        cdef void* moved = PyMem_Malloc(size)
        if moved == NULL:
            return block
        memcpy(moved, block, size)
        PyMem_Free(block)
        self.count_move(size)
        return moved

    cdef void* relocated(self, void* block, Py_ssize_t size) noexcept:
        """Moves a block if it should move, and returns its address."""
        return self.move(block, size) if self.should_move(block) else block

    cdef bint relocate_object(self, PyObject** reference) except -1:
        """Moves an object of fixed size if it should move. Returns False if anything else refers to it, such
        as an iterator, in which case its contents must stay in place too.
        """
        if not is_movable(reference[0]):
            self.budget -= 1
            return False
        if self.should_move(reference[0]):
            reference[0] = move_object(reference[0])
            self.count_move(0)
        return True

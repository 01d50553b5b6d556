cimport cython

from starling.cluster.commands.overwrites cimport overwrite
from starling.cluster.commands.tokens cimport int64, int64_between, is_option
from starling.cluster.server.context cimport Context
from starling.cluster.store.key_entry cimport KeyEntry, put_in, value_in
from starling.cluster.store.string_edits cimport write_in_place
from starling.cluster.store.values.bits cimport combine, count_ones, find_bit, padded, read_field, write_field

cdef long long _OFFSET_MAX
cdef size_t _EMBEDDED_BYTES_MAX


@cython.locals(offset=cython.longlong)
cpdef long long bit_offset(Context ctx, bytes text, int width) except -1
cpdef object readable(Context ctx, bytes key)
@cython.locals(size=cython.ulonglong, old_size=size_t)
cpdef tuple writable(Context ctx, bytes key, unsigned long long last_bit)
cpdef long long stored_field(KeyEntry entry, unsigned long long offset, int bits, bint is_signed) except *
cpdef store_field(KeyEntry entry, unsigned long long offset, int bits, unsigned long long value)
@cython.locals(offset=cython.longlong, bit=cython.longlong, old=cython.longlong, grown=cython.bint)
cdef long long _set_bit(Context ctx, bytes key, bytes offset_text, object value) except -1
@cython.locals(start=cython.longlong, end=cython.longlong, unit_bits=int, first=cython.longlong,
               stop=cython.longlong)
cdef long long _count(Context ctx, bytes key, tuple args) except -1
@cython.locals(start=cython.longlong, end=cython.longlong, unit_bits=int, first=cython.longlong,
               stop=cython.longlong, found=cython.longlong)
cdef long long _position(Context ctx, bytes key, long long bit, tuple args) except -2
cdef int _unit_bits(object unit) except -1
@cython.locals(units=cython.longlong)
cdef (long long, long long) _bit_range(long long start, long long end, int unit_bits, long long size) except *
cdef Py_ssize_t _combine(Context ctx, bytes operation, bytes destination, tuple keys) except -1

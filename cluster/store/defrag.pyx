# cython: boundscheck=False, wraparound=False
"""Cython version of defrag.py.

Two rules keep pointers valid. Nothing moves unless its reference count shows that only its owner refers to
it. And between two steps, a pass keeps only key names and positions: it looks each key up again, and any
position is safe for any value.
"""

from array import array

cimport cython
from cpython.bytearray cimport PyByteArray_AS_STRING
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from cpython.dict cimport PyDict_Next
from cpython.object cimport Py_TYPE, PyObject
from cpython.pyport cimport PY_SSIZE_T_MAX
from cpython.ref cimport Py_DECREF, Py_INCREF
from libc.string cimport memcpy

from starling.cluster.store.key_entry cimport AN_OBJECT, PACKED, KeyEntry, PackedData, held_in, value_of
from starling.cluster.store.relocator cimport Relocator
from starling.cluster.store.slot_tables cimport SlotTables
from starling.cluster.store.table cimport Slot
from starling.cluster.store.values.storage cimport LargeStorage
from starling.cluster.store.values.stream cimport Stream
from starling.cluster.store.values.stream_groups cimport Group
from starling.cluster.store.values.stream_pending cimport Consumer, PendingEntry
from starling.protocol.rdb.stream_node cimport StreamNode
from starling.protocol.value_types cimport DeclaredValue

cdef extern from "Python.h":
    ctypedef struct PyListObject:
        PyObject** ob_item
        Py_ssize_t allocated

    ctypedef struct PyDictObject:
        void* ma_keys

    Py_ssize_t references "Py_REFCNT" (PyObject* value)

cdef enum:
    LOCAL_EXPIRY = -1  # in place of a slot number: the table of the TTLs that were set on a replica
    SCANNED_KEYS = 64
    REBUILT_ITEMS_MAX = 256  # a larger dict, or a consumer with more pending entries, stays in place


def defragment(SlotTables database not None, Relocator relocator not None):
    cdef Pass state = Pass(database, relocator)
    cdef Py_ssize_t number, left = PY_SSIZE_T_MAX
    relocator.budget = relocator.step_work
    for number in range(LOCAL_EXPIRY, len(database.slots) if database.may_have_keys() else LOCAL_EXPIRY):
        while not state.continue_table(number):
            yield True
            relocator.budget = relocator.step_work
    for _ in range(0, len(database.field_expiry), SCANNED_KEYS):
        database.field_expiry.sweep(database._stored_value, SCANNED_KEYS)
        yield True
    while left := database.field_expiry._keys.relocate(relocator, left):
        yield True
        relocator.budget = relocator.step_work


@cython.final
cdef class Pass:
    """The position of a pass in a database. Each continue_ method returns whether its part is finished."""

    cdef SlotTables database
    cdef Relocator relocator
    cdef list keys  # the scanned keys that are left; the last is the current one
    cdef list declared_position  # None until a value of a declared type needs it
    cdef unsigned long long cursor
    cdef bint is_scanned, has_hits
    cdef Py_ssize_t elements_left, group_position, pending_left, consumer_position, owned_left

    def __init__(self, SlotTables database, Relocator relocator):
        self.database, self.relocator, self.keys = database, relocator, []
        self.begin_key()

    cdef void begin_key(self) noexcept:
        self.elements_left = self.pending_left = self.owned_left = PY_SSIZE_T_MAX
        self.group_position = self.consumer_position = 0
        self.has_hits, self.declared_position = False, None

    cdef Slot table(self, Py_ssize_t number):
        """Returns a table, or None if it is empty or in use."""
        cdef PyObject** reference
        if number == LOCAL_EXPIRY:
            return self.database.expiry.local
        reference = &(<PyListObject*>self.database.slots).ob_item[number]
        if (<Slot>reference[0]).count and self.relocator.relocate_object(reference):
            return <Slot>reference[0]
        return None

    cdef bint continue_table(self, Py_ssize_t number) except -1:
        cdef Slot table
        if self.relocator.budget <= 0:
            return False
        table = self.table(number)
        while table is not None and (self.keys or not self.is_scanned):
            if self.keys:
                self.continue_key(table)
            else:
                self.cursor, self.keys = table.scan(self.cursor, SCANNED_KEYS)
                self.is_scanned = not self.cursor
            if self.relocator.budget <= 0:
                return False
        if self.keys:
            self.keys = []
            self.begin_key()
        self.cursor, self.is_scanned = 0, False
        return True

    cdef int continue_key(self, Slot table) except -1:
        cdef long long hits = self.relocator.hits
        cdef KeyEntry entry = table.relocate_key(self.relocator, self.keys[len(self.keys) - 1])
        cdef bint is_finished = entry is None or self.continue_value(entry)
        self.has_hits |= self.relocator.hits > hits
        if is_finished:
            self.relocator.key_hits += self.has_hits
            self.relocator.key_misses += not self.has_hits
            self.keys.pop()
            self.begin_key()
        return is_finished

    cdef bint continue_value(self, KeyEntry entry) except -1:
        cdef PyObject* held = <PyObject*>held_in(entry.data)
        if entry.data._text_bytes <= PACKED:
            if entry.data.references == 2 and self.relocator.should_move(held):  # the table's and ours
                hold(entry, self.relocator.move(held, (<PackedData*>held).end))
            return True
        if entry.data._text_bytes != AN_OBJECT or references(held) != 1:
            return True
        self.relocator.relocate_object(&held)
        hold(entry, held)
        value = <object>held
        if isinstance(value, LargeStorage):
            self.elements_left = value.relocate(self.relocator, self.elements_left)
            return not self.elements_left
        if isinstance(value, Stream):
            return self.continue_nodes(value) and self.continue_groups(value)
        if isinstance(value, DeclaredValue):
            return self.continue_declared(value)
        copy = relocated_string(self.relocator, value)
        if copy is not value:
            Py_INCREF(copy)
            hold(entry, <void*>copy)
            Py_DECREF(value)
        return True

    cdef bint continue_declared(self, DeclaredValue value) except -1:
        self.move_attribute(value, "root")
        if isinstance(value.root, bytes):
            return True
        self.declared_position = self.declared_position or []
        return value.value_type().defragment(value, self, self.declared_position)

    # These three methods are the Mover of protocol/value_types.py.

    def is_spent(self):
        return self.relocator.budget <= 0

    cpdef move_attribute(self, owner, str name):
        cdef list taken = [getattr(owner, name)]
        setattr(owner, name, None)
        try:
            self.move_item(taken, 0)
        finally:
            setattr(owner, name, taken[0])

    cpdef move_item(self, list items, Py_ssize_t index):
        if not 0 <= index < len(items):
            raise IndexError(index)
        cdef Relocator relocator = self.relocator
        cdef PyObject** item = &(<PyListObject*>items).ob_item[index]
        if references(item[0]) != 1:
            relocator.budget -= 1
        elif isinstance(<object>item[0], (bytes, bytearray)):
            items[index] = relocated_string(relocator, items[index])
        elif type(<object>item[0]) is array:
            items[index] = relocated_array(relocator, items[index])
        elif relocator.relocate_object(item) and type(<object>item[0]) is list:
            relocate_items(relocator, <PyListObject*>item[0])

    cdef bint continue_nodes(self, Stream stream) except -1:
        cdef Relocator relocator = self.relocator
        cdef PyListObject* nodes
        cdef StreamNode node
        if self.elements_left == PY_SSIZE_T_MAX:
            renew_stream(relocator, stream)
        nodes = <PyListObject*>stream._nodes
        self.elements_left = min(self.elements_left, len(stream._nodes))
        while self.elements_left:
            self.elements_left -= 1
            if relocator.relocate_object(&nodes.ob_item[self.elements_left]):
                node = stream._nodes[self.elements_left]
                node._data = <unsigned char*>relocator.relocated(node._data, node._capacity)
            if relocator.budget <= 0:
                return False
        return True

    cdef bint continue_groups(self, Stream stream) except -1:
        cdef Py_ssize_t position = self.group_position
        cdef PyObject* group
        while PyDict_Next(stream.groups, &position, NULL, &group):
            if references(group) == 1 and not self.continue_group(<Group>group):
                return False
            self.group_position, self.consumer_position, self.pending_left = position, 0, PY_SSIZE_T_MAX
            if self.relocator.budget <= 0:
                return False
        return True

    cdef bint continue_group(self, Group group) except -1:
        cdef Py_ssize_t position = self.consumer_position
        cdef PyObject* consumer
        if self.pending_left == PY_SSIZE_T_MAX:
            renew_group(self.relocator, group)
        self.pending_left = group.pending.relocate(self.relocator, self.pending_left)
        if self.pending_left:
            return False
        while PyDict_Next(group.consumers, &position, NULL, &consumer):
            self.owned_left = (<Consumer>consumer).pending.relocate(self.relocator, self.owned_left)
            if self.owned_left:
                return False
            renew_consumer(self.relocator, group, (<Consumer>consumer).name)
            self.consumer_position, self.owned_left = position, PY_SSIZE_T_MAX
            if self.relocator.budget <= 0:
                return False
        return True


cdef inline void hold(KeyEntry entry, void* held) noexcept:
    memcpy(value_of(entry.data), &held, sizeof(held))


cdef object relocated_string(Relocator relocator, value):
    """Returns a copy of a string that should move, else the value itself. Its class is its encoding."""
    if isinstance(value, bytes) and relocator.should_move(<void*>value):
        relocator.count_move(len(value))
        return type(value)(PyBytes_FromStringAndSize(PyBytes_AS_STRING(value), len(value)))
    if isinstance(value, bytearray) and relocator.should_move(PyByteArray_AS_STRING(value)):
        relocator.count_move(len(value))
        return type(value)(value)
    return value


cdef object relocated_array(Relocator relocator, numbers):
    """Like relocated_string(). A large array stays, because its header cannot move without its numbers."""
    cdef size_t address = numbers.buffer_info()[0]
    if relocator.should_move(<void*>address) or (
        len(numbers) <= REBUILT_ITEMS_MAX and relocator.should_move(<void*>numbers)
    ):
        relocator.count_move(len(numbers) * numbers.itemsize)
        return numbers[:]
    return numbers


cdef void relocate_items(Relocator relocator, PyListObject* items) noexcept:
    items.ob_item = <PyObject**>relocator.relocated(items.ob_item, items.allocated * sizeof(PyObject*))


cdef dict relocated_names(Relocator relocator, dict named):
    """Returns a copy of a small dict whose table or keys should move, else the dict itself."""
    if not 0 < len(named) <= REBUILT_ITEMS_MAX:
        return named
    hits = relocator.hits
    copy = {relocated_string(relocator, name): value for name, value in named.items()}
    if relocator.should_move((<PyDictObject*>named).ma_keys):
        relocator.count_move(0)
    return copy if relocator.hits > hits else named


cdef int renew_stream(Relocator relocator, Stream stream) except -1:
    """Moves the containers of a stream, which are most of a short one's memory."""
    if relocate_attribute(relocator, stream, <PyObject*>stream._nodes):
        relocate_items(relocator, <PyListObject*>stream._nodes)
    if references(<PyObject*>stream.groups) != 1:
        return 0
    stream.groups = relocated_names(relocator, stream.groups)
    relocate_attribute(relocator, stream, <PyObject*>stream.groups)
    for name in stream.groups if len(stream.groups) <= REBUILT_ITEMS_MAX else ():
        relocate_item(relocator, stream.groups, name)
    return 0


cdef int renew_group(Relocator relocator, Group group) except -1:
    cdef Consumer consumer
    if references(<PyObject*>group.consumers) == 1 and len(group.consumers) <= REBUILT_ITEMS_MAX:
        group.consumers = relocated_names(relocator, group.consumers)
        for name, consumer in group.consumers.items():
            consumer.name = name
    relocate_attribute(relocator, group, <PyObject*>group.consumers)
    relocate_attribute(relocator, group, <PyObject*>group.released)
    relocate_attribute(relocator, group, <PyObject*>group.pending)
    relocate_attribute(relocator, group, <PyObject*>group.unowned)
    relocate_attribute(relocator, group.unowned, <PyObject*>group.unowned.pending)
    return 0


cdef int renew_consumer(Relocator relocator, Group group, bytes name) except -1:
    """Replaces a consumer with a copy, because each of its pending entries refers to it."""
    cdef Consumer old = group.consumers[name], copy
    cdef PendingEntry entry
    cdef Py_ssize_t count = len(old.pending)
    relocate_attribute(relocator, old, <PyObject*>old.pending)
    if count > REBUILT_ITEMS_MAX or references(<PyObject*>old) != count + 2:  # the dict's and ours
        return 0
    if relocator.should_move(<void*>old):
        entries = [group.pending.get(id_) for id_ in old.pending.ids()]
        copy = Consumer(name, old.seen_ms)
        copy.active_ms, copy.pending = old.active_ms, old.pending
        for entry in entries:
            group.pending.put(entry.id_, copy, entry.delivered_ms, entry.deliveries)
        group.consumers[name] = copy
        relocator.count_move(0)
        relocator.budget -= count
    return 0


cdef int relocate_item(Relocator relocator, dict items, key) except -1:
    """Moves a dict's value. It is taken out meanwhile, since the dict's own reference cannot be rewritten."""
    cdef list taken = [items[key]]
    items[key] = None
    try:
        relocator.relocate_object((<PyListObject*>taken).ob_item)
    finally:
        items[key] = taken[0]
    return 0


cdef bint relocate_attribute(Relocator relocator, owner, PyObject* value) except -1:
    """Like relocate_object(), for an attribute's value. Cython cannot take the address of an attribute, so
    this searches the owner for it. If a number there happens to equal the pointer, nothing moves.
    """
    cdef PyObject** fields = <PyObject**><void*>owner
    cdef Py_ssize_t index, found = 0, matches = 0
    for index in range(Py_TYPE(owner).tp_basicsize // sizeof(PyObject*)):
        if fields[index] == value:
            found, matches = index, matches + 1
    return matches == 1 and relocator.relocate_object(&fields[found])

cdef class Node:
    cdef public object weight


cdef class Everything(Node):
    pass


cdef class And(Node):
    cdef public object children, slop, is_in_order


cdef class Or(Node):
    cdef public object children


cdef class Not(Node):
    cdef public object child


cdef class Optional(Node):
    cdef public object child


cdef class Pattern:
    cdef readonly object text, kind, distance, limit


cdef class Term(Node):
    cdef public object pattern, fields, language


cdef class FieldNode(Node):
    cdef public object name


cdef class Missing(FieldNode):
    pass


cdef class Tags(FieldNode):
    cdef public object patterns


cdef class Range(FieldNode):
    cdef public object low, high


cdef class Circle(FieldNode):
    cdef public object longitude, latitude, radius_m


cdef class VectorNode(FieldNode):
    cdef public object vector, options, distance_name


cdef class VectorRange(VectorNode):
    cdef public object radius


cdef class Nearest(VectorNode):
    cdef public object count, child

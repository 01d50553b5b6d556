cimport cython

from starling.cluster.commands.json.access cimport is_limited, parse_operand
from starling.cluster.commands.json.update cimport Update, begin_update
from starling.cluster.server.context cimport Context
from starling.cluster.store.json.branch cimport size_of, text_of
from starling.cluster.store.json.document cimport Match
from starling.cluster.store.json.nodes cimport kind_of
from starling.cluster.store.json.scalars cimport fits_int64, number_of, number_text, unquoted
from starling.cluster.store.json.scanning cimport replaced


@cython.locals(match=Match)
cdef object _calculate(Update update, str operator, bytes text, bytes event)
@cython.locals(result=object)
cdef object _result(object number, str operator, object operand, bint wraps)
cdef object _double_result(double number, str operator, double operand)
@cython.locals(match=Match)
cdef object _append(Update update, bytes value)
@cython.locals(match=Match)
cdef object _toggle(Update update)

cpdef int byte_at(bytes text, Py_ssize_t at) noexcept
cpdef Py_ssize_t plain_end(bytes text, Py_ssize_t at) noexcept
cpdef Py_ssize_t digits_end(bytes text, Py_ssize_t at) noexcept
cpdef Py_ssize_t string_end(bytes text, Py_ssize_t at) noexcept
cpdef Py_ssize_t item_end(bytes text, Py_ssize_t at) noexcept
cpdef Py_ssize_t item_start(bytes text, Py_ssize_t position) noexcept
cpdef Py_ssize_t member_start(bytes text, bytes name) noexcept
cpdef Py_ssize_t count_items(bytes text, Py_ssize_t end) noexcept
cpdef bytes replaced(bytes text, Py_ssize_t start, Py_ssize_t end, bytes new)
cpdef bytes enclosed(bytes text, Py_ssize_t start, Py_ssize_t end)
cpdef bytes joined(bytes first, bytes second)
cpdef bytes sliced(bytes text, Py_ssize_t start, Py_ssize_t end)
cpdef size_t fingerprint(bytes text, Py_ssize_t start, Py_ssize_t end) noexcept
cpdef bytes terminated(bytes text)
cpdef Py_ssize_t find_text(bytes text, bytes wanted, Py_ssize_t start) noexcept
cpdef Py_ssize_t count_up_to(object numbers, Py_ssize_t number) except -1
cpdef int add_from(object numbers, Py_ssize_t start, int amount) except -1

cpdef object to_lua(object reply, int protocol)

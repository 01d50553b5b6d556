cpdef allowance_bytes(maxmemory)
cpdef with_slack(size_bytes, maxmemory)

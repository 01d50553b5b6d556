# cython: cdivision=True
"""Cython version of clock.py. It reads the system clocks directly, without a Python call."""

from posix.time cimport CLOCK_REALTIME, clock_gettime, clockid_t, timespec

from time import perf_counter_ns

cdef extern from "<time.h>":
    """
    #ifdef CLOCK_UPTIME_RAW  /* On macOS, this is the clock of perf_counter_ns(). */
    #define STOPWATCH_CLOCK CLOCK_UPTIME_RAW
    #else
    #define STOPWATCH_CLOCK CLOCK_MONOTONIC
    #endif
    """
    const clockid_t STOPWATCH_CLOCK

SAME_CLOCK_NS = 100_000_000


cdef inline long long read_ns(clockid_t clock) noexcept:
    cdef timespec now
    clock_gettime(clock, &now)
    return now.tv_sec * 1_000_000_000LL + now.tv_nsec


cdef class Clock:
    def __init__(self, now_ms=0, stopwatch_ns=lambda: 0, unix_ms=lambda: 0, monotonic_ms=lambda: 0):
        self.now_ms = now_ms
        self._stopwatch_ns = stopwatch_ns
        self._unix_ms = unix_ms
        self._read_monotonic_ms = monotonic_ms
        self._monotonic_ms = monotonic_ms()
        # Callers compare readings with those of perf_counter_ns(), so it must be the same clock.
        self._is_system_clock = (
            stopwatch_ns is perf_counter_ns
            and abs(perf_counter_ns() - read_ns(STOPWATCH_CLOCK)) < SAME_CLOCK_NS
        )

    cpdef long long stopwatch_ns(self) except? -1:
        return read_ns(STOPWATCH_CLOCK) if self._is_system_clock else self._stopwatch_ns()

    cpdef long long monotonic_ms(self) noexcept:
        return self._monotonic_ms or self.now_ms

    cpdef long long refresh(self) except? -1:
        # Only the World knows the origin of its clock, so it is asked, but at most once per millisecond.
        cdef long long tick_ms = read_ns(STOPWATCH_CLOCK) // 1_000_000
        if tick_ms != self._tick_ms or not self._is_system_clock:
            self._monotonic_ms = self._read_monotonic_ms()
            self._tick_ms = tick_ms
        self.now_ms = read_ns(CLOCK_REALTIME) // 1_000_000 if self._is_system_clock else self._unix_ms()
        return self.now_ms

    def follow(self, unix_ms):
        self._unix_ms, self._is_system_clock = unix_ms, False

    def save(self):
        return self.now_ms, self._monotonic_ms

    def restore(self, saved):
        self.now_ms, self._monotonic_ms = saved
        self._tick_ms = 0

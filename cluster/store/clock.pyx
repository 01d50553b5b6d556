# cython: cdivision=True
"""Cython version of clock.py. It reads the system clocks directly, without a Python call.

The stopwatch is read twice for each command, and the system's clock waits for all earlier instructions to end.
So on x86-64, the CPU's cycle counter supplies the time since the last reading of that clock, for about 0.1 ms.
A counter that jumps, or that differs between cores, thus cannot cause a larger error than that.
"""

from posix.time cimport CLOCK_REALTIME, clock_gettime, clockid_t, timespec

from time import perf_counter_ns

cdef extern from "<time.h>":
    """
    #ifdef CLOCK_UPTIME_RAW  /* On macOS, this is the clock of perf_counter_ns(). */
    #define STOPWATCH_CLOCK CLOCK_UPTIME_RAW
    #else
    #define STOPWATCH_CLOCK CLOCK_MONOTONIC
    #endif
    #ifdef __x86_64__
    #define read_cycles() __builtin_ia32_rdtsc()
    #else
    #define read_cycles() 0
    #endif
    """
    const clockid_t STOPWATCH_CLOCK
    unsigned long long read_cycles()

cdef enum:
    EXTRAPOLATED_CYCLES = 1 << 18
    READING_CYCLES_MAX = 1 << 10  # A slower reading of the clock was interrupted.
    RATE_INTERVAL_NS = 10_000_000

cdef struct Reading:
    unsigned long long cycles
    long long ns

cdef Reading last, rate_start
cdef unsigned long long valid_cycles = 0  # How far `last` may be extrapolated.
cdef double ns_per_cycle = 0
cdef bint has_steady_rate = False
cdef long long latest_ns = 0

SAME_CLOCK_NS = 100_000_000


cdef inline long long read_ns(clockid_t clock) noexcept:
    cdef timespec now
    clock_gettime(clock, &now)
    return now.tv_sec * 1_000_000_000LL + now.tv_nsec


cdef long long read_both() noexcept:
    """Returns the system's time, and notes the cycle counter with it."""
    global last, rate_start, valid_cycles, ns_per_cycle, has_steady_rate
    cdef unsigned long long before = read_cycles()
    cdef double rate
    last.ns = read_ns(STOPWATCH_CLOCK)
    last.cycles = read_cycles()
    valid_cycles = 0
    if not 0 < last.cycles - before < READING_CYCLES_MAX:
        return last.ns
    if last.ns - rate_start.ns >= RATE_INTERVAL_NS:
        rate = <double>(last.ns - rate_start.ns) / <double>(last.cycles - rate_start.cycles)
        has_steady_rate = 0.999 * ns_per_cycle < rate < 1.001 * ns_per_cycle
        ns_per_cycle, rate_start = rate, last
    if has_steady_rate:
        valid_cycles = EXTRAPOLATED_CYCLES
    return last.ns


cdef inline long long read_stopwatch() noexcept:
    global latest_ns
    cdef unsigned long long passed = read_cycles() - last.cycles
    cdef long long now_ns = last.ns + <long long>(<int>passed * ns_per_cycle) if passed < valid_cycles else read_both()
    latest_ns = max(latest_ns, now_ns)  # A duration must not be negative.
    return latest_ns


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
        return read_stopwatch() if self._is_system_clock else self._stopwatch_ns()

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

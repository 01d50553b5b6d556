# cython: boundscheck=False, wraparound=False, cdivision=True
"""Cython version of slabs.py: the allocator behind PyMem_Malloc() and all Python objects of up to 16 MB.

Unlike Python's own, it counts its bytes, knows which allocations are worth moving, and releases single pages.

Memory is mapped in aligned segments, which are divided into spans of whole pages. A span is a slab of equal
blocks, one large allocation, or free. A free span is dirty until its pages are returned to the operating
system, and then clean. Addresses outside the segments belong to the previous allocator. Python calls these
functions only with the GIL, so they need no lock.

Source: https://docs.python.org/3/c-api/memory.html#customize-memory-allocators
"""

cimport cython
from libc.string cimport memcpy, memset
from posix.mman cimport MAP_ANON, MAP_FAILED, MAP_PRIVATE, PROT_READ, PROT_WRITE, mmap, munmap

from starling.cluster.node.os.allocation_counter cimport PyMem_GetAllocator, PyMem_SetAllocator, PyMemAllocatorEx
from starling.cluster.store.relocator cimport Relocator

from mmap import PAGESIZE

cdef extern from * nogil:
    """
    #ifdef __SANITIZE_ADDRESS__
    #include <sanitizer/asan_interface.h>
    #define REDZONE_BYTES 16
    #else
    #define ASAN_POISON_MEMORY_REGION(start, size)
    #define ASAN_UNPOISON_MEMORY_REGION(start, size)
    #define REDZONE_BYTES 0
    #endif
    #ifdef __linux__
    #define drop_pages(start, size) madvise(start, size, MADV_DONTNEED)
    #else  /* Elsewhere, madvise() leaves the pages resident. */
    #define drop_pages(start, size) mmap(start, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANON | MAP_FIXED, -1, 0)
    #endif
    #ifdef Py_GIL_DISABLED
    #define HAS_GIL 0
    #else
    #define HAS_GIL 1
    #endif
    /* If these were inlined, every allocation would save and restore their registers. */
    __attribute__((noinline)) static void *allocate_in_new_span(size_t size);
    __attribute__((noinline)) static void keep_as_spare(void *span);
    """
    enum: REDZONE_BYTES, HAS_GIL, PYMEM_DOMAIN_MEM, PYMEM_DOMAIN_OBJ
    void poison "ASAN_POISON_MEMORY_REGION" (void* start, size_t size)
    void unpoison "ASAN_UNPOISON_MEMORY_REGION" (void* start, size_t size)
    void drop_pages(void* start, size_t size)
    int leading_zeros "__builtin_clz" (unsigned int number)
    void prefetch "__builtin_prefetch" (const void* address)
    bint unlikely(bint condition)

cdef enum:
    PAGE_BYTES = 4096
    SEGMENT_PAGES = 8192
    SEGMENT_BYTES = SEGMENT_PAGES * PAGE_BYTES
    SEGMENTS_MAX = 1 << 23  # in 48 bits of address space
    SPAN_PAGES_MAX = SEGMENT_PAGES >> 1  # a larger allocation goes to malloc
    ZEROED_BYTES_MAX = 1 << 20  # above this, calloc() saves time by mapping new pages
    GROWN_BYTES_MAX = 2 << 20  # a block that grows beyond this goes to malloc, which remaps instead of copying
    LISTED_PAGES_MAX = 256  # longer free spans share a list per multiple of this
    FREE_LISTS = LISTED_PAGES_MAX + 32
    FIT_TRIES = 8
    SLAB_PAGES_MIN = 4
    SLAB_WASTE_DIVISOR = 128  # at most this fraction of a slab is left over after its last block
    SPARSE_DIVISOR = 16  # a slab is sparse if more than this fraction is free
    ALIGNMENT = 16
    LINEAR_BYTES_MAX = 1024  # up to here every aligned size has a class; above, each doubling has 32
    BLOCK_BYTES_MAX = 1 << 16
    CLASSES = 256
    KEPT_PAGES = 64  # dirty pages that are not released however idle they are
    STEP_PAGES = 1024  # what one release_some() call may release
    CALL_PAGES = 12  # a system call costs as much as releasing this many pages

cdef enum:  # the kinds of span after the size classes, which count from 1
    LARGE = CLASSES + 1
    DIRTY = CLASSES + 2
    CLEAN = CLASSES + 3


cdef struct Span:
    Span* next
    Span* previous
    void* freed  # a slab's freed blocks, each of which starts with the address of the next
    unsigned short kind, pages, used


cdef struct Segment:  # the header of a segment
    Span[SEGMENT_PAGES] spans  # by first page
    unsigned short[SEGMENT_PAGES] first_page  # valid for both ends of a span, and for all pages of a slab


cdef struct SizeClass:
    Span* partial  # the slabs that have a free block; the first one is being filled
    size_t used
    unsigned int block_bytes, capacity, pages, slabs
    Span* spare  # a slab that is kept when empty, so that one short-lived object does not recreate it


cdef PyMemAllocatorEx inner
cdef bint is_installed = False
cdef unsigned char[SEGMENTS_MAX >> 3] segment_bits
cdef SizeClass[CLASSES + 1] classes
cdef Span* free_spans[2][FREE_LISTS]  # dirty and clean, by length
cdef Py_ssize_t large_count = 0, large_pages = 0, dirty_pages = 0, dirty_pages_min = 0, idle_pages = 0
cdef size_t system_page_bytes = PAGESIZE


# Spans

cdef inline bint is_ours(const void* block) noexcept nogil:
    cdef size_t number = <size_t>block // SEGMENT_BYTES
    return number < SEGMENTS_MAX and segment_bits[number // 8] >> number % 8 & 1


cdef inline Segment* segment_of(const void* address) noexcept nogil:
    return <Segment*>(<size_t>address // SEGMENT_BYTES * SEGMENT_BYTES)


cdef inline Span* span_at(const void* address) noexcept nogil:
    cdef Segment* segment = segment_of(address)
    return &segment.spans[segment.first_page[<size_t>address % SEGMENT_BYTES // PAGE_BYTES]]


cdef inline size_t page_of(Span* span) noexcept nogil:
    return span - &segment_of(span).spans[0]


cdef inline char* start_of(Span* span) noexcept nogil:
    return <char*>segment_of(span) + page_of(span) * PAGE_BYTES


cdef inline size_t pages_for(size_t size) noexcept nogil:
    return (size + PAGE_BYTES - 1) // PAGE_BYTES


cdef inline void push(Span** first, Span* span) noexcept nogil:
    span.previous, span.next = NULL, first[0]
    if span.next != NULL:
        span.next.previous = span
    first[0] = span


cdef inline void unlink(Span** first, Span* span) noexcept nogil:
    (first if span.previous == NULL else &span.previous.next)[0] = span.next
    if span.next != NULL:
        span.next.previous = span.previous


cdef inline size_t list_number(size_t pages) noexcept nogil:
    return pages if pages < LISTED_PAGES_MAX else LISTED_PAGES_MAX + pages // LISTED_PAGES_MAX


cdef inline Span** free_list_of(Span* span) noexcept nogil:
    return &free_spans[span.kind - DIRTY][list_number(span.pages)]


cdef void define(Span* span, size_t pages, int kind) noexcept nogil:
    cdef size_t first = page_of(span), page
    span.pages, span.kind = pages, kind
    for page in range(first, first + (pages if kind <= CLASSES else 1)):
        segment_of(span).first_page[page] = first
    segment_of(span).first_page[first + pages - 1] = first


cdef Span* add_free(Span* span, size_t pages, int kind) noexcept nogil:
    """Makes pages a dirty or clean span, merges it with neighbours of that kind, and returns the result."""
    global dirty_pages
    cdef Span* before = span_at(start_of(span) - 1)
    cdef Span* after = span + pages
    if kind == DIRTY:
        dirty_pages += pages
    if before.kind == kind:
        unlink(free_list_of(before), before)
        span, pages = before, pages + before.pages
    if after.kind == kind:
        unlink(free_list_of(after), after)
        pages += after.pages
    define(span, pages, kind)
    push(free_list_of(span), span)
    return span


cdef void take_pages(Span* span, size_t pages) noexcept nogil:
    """Takes the first pages of a free span, which the caller must define."""
    global dirty_pages, dirty_pages_min
    unlink(free_list_of(span), span)
    if span.pages > pages:
        define(span + pages, span.pages - pages, span.kind)
        push(free_list_of(span + pages), span + pages)
    if span.kind == DIRTY:
        dirty_pages -= pages
        dirty_pages_min = min(dirty_pages_min, dirty_pages)


cdef Span* best_fit(size_t pages, int kind) noexcept nogil:
    cdef size_t number, tries
    cdef Span* span
    for number in range(list_number(pages), FREE_LISTS):
        span, tries = free_spans[kind - DIRTY][number], FIT_TRIES
        while span != NULL and tries:
            if span.pages >= pages:
                return span
            span, tries = span.next, tries - 1
    return NULL


cdef Span* add_segment() noexcept nogil:
    """Maps a segment and returns its free span. The header and the last page have kind 0, so none merges."""
    cdef char* mapped = <char*>mmap(NULL, 2 * SEGMENT_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANON, -1, 0)
    cdef size_t number = <size_t>mapped // SEGMENT_BYTES + 1, header_pages = pages_for(sizeof(Segment))
    cdef char* start = <char*>(number * SEGMENT_BYTES)
    if mapped == <char*>MAP_FAILED:
        return NULL
    if number >= SEGMENTS_MAX:
        munmap(mapped, 2 * SEGMENT_BYTES)
        return NULL
    munmap(mapped, start - mapped)
    if start < mapped + SEGMENT_BYTES:
        munmap(start + SEGMENT_BYTES, mapped + SEGMENT_BYTES - start)
    segment_bits[number // 8] |= 1 << number % 8
    poison(start + sizeof(Segment), SEGMENT_BYTES - sizeof(Segment))
    return add_free(&(<Segment*>start).spans[header_pages], SEGMENT_PAGES - header_pages - 1, CLEAN)


cdef Span* new_span(size_t pages, int kind) noexcept nogil:
    cdef Span* span = best_fit(pages, DIRTY)
    if span == NULL:
        span = best_fit(pages, CLEAN)
    if span == NULL:
        span = add_segment()
    if span != NULL:
        take_pages(span, pages)
        define(span, pages, kind)
    return span


cdef void drop_between(size_t start, size_t end) noexcept nogil:
    """Releases the system's pages that lie wholly between two addresses."""
    start += -start % system_page_bytes
    end -= end % system_page_bytes
    if start < end:
        drop_pages(<void*>start, end - start)


cdef Py_ssize_t release_pages(Py_ssize_t pages) noexcept nogil:
    """Releases up to `pages` of the shortest dirty span, which is the least useful. Returns how many."""
    cdef Span* span = best_fit(1, DIRTY)
    cdef size_t start = <size_t>start_of(span), margin = system_page_bytes - PAGE_BYTES
    pages = min(pages, <Py_ssize_t>span.pages)
    take_pages(span, pages)
    span = add_free(span, pages, CLEAN)
    # A larger system page may be free only together with the clean neighbours.
    drop_between(
        max(start - margin, <size_t>start_of(span)),
        min(start + pages * PAGE_BYTES + margin, <size_t>start_of(span + span.pages)),
    )
    drop_between(<size_t>(span + 1), <size_t>(span + span.pages))  # the header's unused entries
    return pages


# Slabs

cdef inline unsigned int class_of(unsigned int size) noexcept nogil:
    cdef int shift
    if size <= LINEAR_BYTES_MAX:
        return (size + ALIGNMENT - 1) // ALIGNMENT + (size == 0)
    shift = 26 - leading_zeros(size - 1)  # leaves the six highest bits
    return 32 * (shift - 4) + ((size - 1) >> shift) + 1


cdef void define_classes() noexcept:
    cdef unsigned int number, size
    cdef SizeClass* sizes
    for number in range(1, BLOCK_BYTES_MAX // ALIGNMENT + 1):
        classes[class_of(number * ALIGNMENT)].block_bytes = number * ALIGNMENT
    for number in range(1, CLASSES + 1):
        sizes, size = &classes[number], SLAB_PAGES_MIN * PAGE_BYTES
        while size % sizes.block_bytes * SLAB_WASTE_DIVISOR > size:
            size += PAGE_BYTES
        sizes.pages, sizes.capacity = size // PAGE_BYTES, size // sizes.block_bytes


cdef inline void* take_block(SizeClass* sizes) noexcept nogil:
    cdef Span* slab = sizes.partial
    cdef void* block = slab.freed
    if unlikely(block == NULL):  # so the used blocks are the first ones
        block = start_of(slab) + slab.used * sizes.block_bytes
    else:
        unpoison(block, sizeof(void*))
        slab.freed = (<void**>block)[0]
        poison(block, sizeof(void*))
        prefetch(slab.freed)  # It may have been freed long ago.
    slab.used += 1
    sizes.used += 1
    if unlikely(slab.used == sizes.capacity):
        unlink(&sizes.partial, slab)
        if sizes.partial != NULL:
            prefetch(sizes.partial.freed)
    return block


cdef void drop_spare(SizeClass* sizes) noexcept nogil:
    if sizes.spare != NULL and not sizes.spare.used:
        unlink(&sizes.partial, sizes.spare)
        add_free(sizes.spare, sizes.pages, DIRTY)
        sizes.slabs -= 1
    sizes.spare = NULL


cdef void keep_as_spare "keep_as_spare" (void* span) noexcept nogil:
    cdef Span* slab = <Span*>span
    cdef SizeClass* sizes = &classes[slab.kind]
    slab.freed = NULL  # Taking the blocks in address order is faster than following the list.
    if slab != sizes.spare:
        drop_spare(sizes)
        sizes.spare = slab
    if sizes.block_bytes > PAGE_BYTES:  # Buffers of varying sizes would leave a spare in every class.
        drop_spare(sizes)


# Python's allocator interface

cdef void* allocate_in_new_span "allocate_in_new_span" (size_t size) noexcept nogil:
    global large_count, large_pages
    cdef int kind = LARGE if size > BLOCK_BYTES_MAX else class_of(size)
    cdef Span* span = new_span(pages_for(size) if kind == LARGE else classes[kind].pages, kind)
    if span == NULL:
        return NULL
    if kind == LARGE:
        large_count += 1
        large_pages += span.pages
        return start_of(span)
    span.freed, span.used = NULL, 0
    push(&classes[kind].partial, span)
    classes[kind].slabs += 1
    return take_block(&classes[kind])


cdef void* allocate(void* context, size_t size) noexcept nogil:
    cdef size_t padded = size + REDZONE_BYTES
    cdef void* block
    if unlikely(padded > BLOCK_BYTES_MAX or classes[class_of(padded)].partial == NULL):
        if padded > SPAN_PAGES_MAX * PAGE_BYTES:
            return inner.malloc(context, size)
        block = allocate_in_new_span(padded)
    else:
        block = take_block(&classes[class_of(padded)])
    if block != NULL:
        unpoison(block, size)
    return block


cdef void* allocate_zeros(void* context, size_t count, size_t size) noexcept nogil:
    cdef void* block
    if count * size > ZEROED_BYTES_MAX:  # Python has ruled out an overflow.
        return inner.calloc(context, count, size)
    block = allocate(context, count * size)
    return NULL if block == NULL else memset(block, 0, count * size)


cdef void deallocate(void* context, void* block) noexcept nogil:
    global large_count, large_pages
    cdef Span* span
    cdef SizeClass* sizes
    if unlikely(not is_ours(block)):
        inner.free(context, block)
        return
    span = span_at(block)
    if unlikely(span.kind == LARGE):
        poison(block, span.pages * PAGE_BYTES)
        large_count -= 1
        large_pages -= span.pages
        add_free(span, span.pages, DIRTY)
        return
    sizes = &classes[span.kind]
    unpoison(block, sizeof(void*))
    (<void**>block)[0], span.freed = span.freed, block
    poison(block, sizes.block_bytes)
    if unlikely(span.used == sizes.capacity):
        push(&sizes.partial, span)
    span.used -= 1
    sizes.used -= 1
    if unlikely(not span.used):
        keep_as_spare(span)


cdef bint resize_in_place(Span* span, size_t size) noexcept nogil:
    global large_pages
    cdef Py_ssize_t pages = pages_for(size), more = pages - span.pages
    cdef Span* after = span + span.pages
    if size <= BLOCK_BYTES_MAX:
        # One class of slack keeps a value at a boundary from being copied back and forth.
        return span.kind != LARGE and 0 <= <int>span.kind - <int>class_of(size) <= 1
    if span.kind != LARGE:
        return False
    if more > 0:
        if size > GROWN_BYTES_MAX or after.kind < DIRTY or after.pages < more:
            return False
        take_pages(after, more)
    define(span, pages, LARGE)
    if more < 0:
        add_free(span + pages, -more, DIRTY)
    large_pages += more
    return True


cdef void* reallocate(void* context, void* block, size_t size) noexcept nogil:
    cdef Span* span
    cdef size_t old_size
    cdef void* moved
    if not is_ours(block):
        return allocate(context, size) if block == NULL else inner.realloc(context, block, size)
    span = span_at(block)
    old_size = span.pages * PAGE_BYTES if span.kind == LARGE else classes[span.kind].block_bytes
    if resize_in_place(span, size + REDZONE_BYTES):
        poison(block, old_size)
        unpoison(block, size)
        return block
    moved = inner.malloc(context, size) if size > GROWN_BYTES_MAX else allocate(context, size)
    if moved != NULL:
        unpoison(block, old_size)
        memcpy(moved, block, min(size, old_size))
        deallocate(context, block)
    return moved


@cython.final
cdef class SlabRelocator(Relocator):
    """Moved blocks fill one slab after another, so one pass leaves each slab nearly full or empty."""

    cdef bint is_misplaced(self, const void* block) noexcept:
        cdef Span* slab
        cdef SizeClass* sizes
        if not is_ours(block) or not 0 < span_at(block).kind <= CLASSES:
            return False
        slab = span_at(block)
        sizes = &classes[slab.kind]
        return slab != sizes.partial and (sizes.capacity - slab.used) * SPARSE_DIVISOR > sizes.capacity


def install():
    global is_installed
    cdef PyMemAllocatorEx objects, ours = PyMemAllocatorEx(NULL, allocate, allocate_zeros, reallocate, deallocate)
    if HAS_GIL and not is_installed:
        PyMem_GetAllocator(PYMEM_DOMAIN_MEM, &inner)
        PyMem_GetAllocator(PYMEM_DOMAIN_OBJ, &objects)
        # A hook with a context, such as tracemalloc, may later put back the allocator that it found.
        if inner.ctx == NULL and objects.ctx == NULL and inner.free == objects.free:
            define_classes()
            PyMem_SetAllocator(PYMEM_DOMAIN_MEM, &ours)
            PyMem_SetAllocator(PYMEM_DOMAIN_OBJ, &ours)
            is_installed = True
    return is_installed


def statistics():
    cdef size_t size = large_pages * PAGE_BYTES, blocks = large_count, fragmented_pages = 0, free_blocks, number
    cdef SizeClass* sizes
    for number in range(1, CLASSES + 1):
        sizes = &classes[number]
        size += sizes.used * sizes.block_bytes
        blocks += sizes.used
        free_blocks = <size_t>sizes.slabs * sizes.capacity - sizes.used
        if free_blocks > sizes.capacity:
            fragmented_pages += free_blocks // sizes.capacity * sizes.pages
    return size, blocks, fragmented_pages * PAGE_BYTES, dirty_pages * PAGE_BYTES


def mark_idle_pages():
    global idle_pages, dirty_pages_min
    cdef int number
    for number in range(1, CLASSES + 1):
        drop_spare(&classes[number])
    idle_pages, dirty_pages_min = dirty_pages_min - KEPT_PAGES, dirty_pages


def release_some():
    global idle_pages
    cdef Py_ssize_t budget = STEP_PAGES, pages
    idle_pages = min(idle_pages, dirty_pages_min)
    while idle_pages > 0 and budget > 0:
        pages = release_pages(min(idle_pages, budget))
        idle_pages -= pages
        budget -= pages + CALL_PAGES
    return idle_pages > 0


def release_all():
    mark_idle_pages()
    while dirty_pages:
        release_pages(dirty_pages)

# cython: boundscheck=False, wraparound=False, cdivision=True
"""Cython version of ranking.py. The order is a B+ tree whose branches count the items below each child.

An item is a score and the address of the member's record in the table. A search reads a record only to break
a tie. A branch holds a copy of the first item below each child. Only the root may be empty.
"""

cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_GET_SIZE
from cpython.mem cimport PyMem_Free
from libc.math cimport NAN
from libc.string cimport memcpy, memmove

from starling.cluster.store.relocator cimport Relocator
from starling.cluster.store.values.member_table cimport Record, member_of, payload_of
from starling.cluster.store.values.scored_list cimport Scored, compare_members

from starling.cluster.store.values.signals import handle_signals

cdef extern from *:
    void fetch "__builtin_prefetch" (const void* memory)

cdef enum:
    FANOUT = 64
    MERGED_MAX = 48  # two neighbours are merged if they have no more items than this
    LEVELS_MAX = 16  # each further level takes 32 times as many insertions
    ITEMS_PER_LINE = 4  # of the CPU cache
    AHEAD = 8  # a traversal prefetches this many records ahead
    SIGNAL_ITEMS = 1 << 16


cdef struct Item:
    double score
    const Record* record


cdef struct Link:
    Node* node
    Py_ssize_t size


cdef struct Node:
    Py_ssize_t count
    Item[FANOUT] items
    Link[FANOUT] links  # not allocated for a leaf


cdef struct Path:  # a node and an index within it for each level, from the leaf up
    Node* nodes[LEVELS_MAX]
    Py_ssize_t[LEVELS_MAX] at


cdef inline Py_ssize_t node_bytes(int level) noexcept:
    return sizeof(Node) - (0 if level else FANOUT * sizeof(Link))


cdef Node* new_node(Ranking tree, int level) except NULL:
    cdef Node* node = <Node*>tree.reallocate(NULL, 0, node_bytes(level))
    node.count = 0
    return node


cdef void free_nodes(Node* node, int level) noexcept:
    cdef Py_ssize_t at
    for at in range(node.count if level else 0):
        free_nodes(node.links[at].node, level - 1)
    PyMem_Free(node)


cdef inline double score_of(const Record* record) noexcept:
    cdef double score
    memcpy(&score, payload_of(record), sizeof(double))
    return score


cdef inline void move(Node* to, Py_ssize_t at, Node* source, Py_ssize_t start, int level) noexcept:
    """Moves the items of `source` from `start` on, so that they end `to` from `at` on."""
    cdef Py_ssize_t count = source.count - start
    memmove(to.items + at, source.items + start, count * sizeof(Item))
    if level:
        memmove(to.links + at, source.links + start, count * sizeof(Link))
    source.count = start
    to.count = at + count


cdef inline bint comes_before(
    const Item* item, double score, const char* text, Py_ssize_t size, bint inclusive
) noexcept:
    cdef Py_ssize_t own_size
    cdef const char* own
    if item.score != score:
        return item.score < score
    if text == NULL:
        return inclusive
    own = member_of(item.record, &own_size)
    return (0 if own == text else compare_members(own, own_size, text, size)) < inclusive


cdef inline void fetch_node(Node* node, Py_ssize_t count, int level) noexcept:
    cdef Py_ssize_t at = 0
    while at < count:
        fetch(&node.items[at])
        if level:
            fetch(&node.links[at])
        at += ITEMS_PER_LINE


cdef void seek(
    Ranking tree, Path* path, double score, const char* text, Py_ssize_t size, bint inclusive
) noexcept:
    """Finds the position after the items that sort before (score, text), or equal it if `inclusive`."""
    cdef Node* node = <Node*>tree._root
    cdef Py_ssize_t count = node.count, low, left, half, at
    cdef int level, step
    for level in range(tree._height, -1, -1):
        fetch_node(node, count, level)
        low, left, step = 0, node.count, 0
        while left > 1:
            half = left // 2
            # Among equal scores, each step reads a record. Those for three steps are fetched together.
            if text != NULL and not step % 3 and node.items[low + half].score == node.items[low].score:
                for at in range(1, 8):
                    fetch(node.items[low + left * at // 8].record)
            low += half * comes_before(&node.items[low + half], score, text, size, inclusive)
            left -= half
            step += 1
        if not level and left:
            low += comes_before(&node.items[low], score, text, size, inclusive)
        path.nodes[level], path.at[level] = node, low
        if level:
            node, count = node.links[low].node, min(node.links[low].size, <Py_ssize_t>FANOUT)


cdef inline void seek_item(Ranking tree, Path* path, Item item, bint inclusive) noexcept:
    cdef Py_ssize_t size
    cdef const char* text = member_of(item.record, &size)
    seek(tree, path, item.score, text, size, inclusive)


cdef void seek_rank(Ranking tree, Path* path, Py_ssize_t rank) noexcept:
    """Finds the item with a rank, or the position after the last item."""
    cdef Node* node = <Node*>tree._root
    cdef Py_ssize_t size = tree._ordered, at
    cdef int level
    for level in range(tree._height, 0, -1):
        if 2 * rank < size:
            at = 0
            while rank >= node.links[at].size:
                rank -= node.links[at].size
                at += 1
        else:
            at = node.count - 1
            rank -= size - node.links[at].size
            while rank < 0:
                at -= 1
                rank += node.links[at].size
        path.nodes[level], path.at[level] = node, at
        node, size = node.links[at].node, node.links[at].size
    path.nodes[0], path.at[0] = node, rank


cdef Py_ssize_t split_point(Ranking tree, Path* path) noexcept:
    """Returns where to split a full leaf. Insertions at an end of the whole set leave full leaves behind."""
    cdef bint is_first = path.at[0] == 0, is_last = path.at[0] == FANOUT
    cdef int level
    for level in range(1, tree._height + 1):
        is_first = is_first and path.at[level] == 0
        is_last = is_last and path.at[level] == path.nodes[level].count - 1
    return 1 if is_first else FANOUT - 1 if is_last else FANOUT // 2


cdef int split(Ranking tree, Path* path) except -1:
    """Takes one step toward splitting a full leaf, after which the path is invalid.

    Full ancestors are split first, so that the tree stays valid if an allocation fails.
    """
    cdef int level = 0
    cdef Node* parent
    cdef Node* right
    cdef Py_ssize_t at, size = 0, index
    while level < tree._height and path.nodes[level + 1].count == FANOUT:
        level += 1
    right = new_node(tree, level)
    if level == tree._height:
        try:
            parent = new_node(tree, level + 1)
        except MemoryError:
            tree.deallocate(right, node_bytes(level))
            raise
        parent.count, parent.items[0] = 1, path.nodes[level].items[0]
        parent.links[0] = Link(path.nodes[level], tree._ordered)
        tree._root, tree._height = parent, level + 1
        path.nodes[level + 1], path.at[level + 1] = parent, 0
    move(right, 0, path.nodes[level], FANOUT // 2 if level else split_point(tree, path), level)
    for index in range(right.count):
        size += right.links[index].size if level else 1
    parent, at = path.nodes[level + 1], path.at[level + 1]
    move(parent, at + 2, parent, at + 1, level + 1)
    parent.items[at + 1], parent.links[at + 1] = right.items[0], Link(right, size)
    parent.links[at].size -= size
    return 0


cdef int insert(Ranking tree, Item item, bint is_last) except -1:
    cdef Path path
    cdef int level
    while True:
        if is_last:
            seek_rank(tree, &path, tree._ordered)
        else:
            seek_item(tree, &path, item, inclusive=False)
        if path.nodes[0].count < FANOUT:
            break
        split(tree, &path)
    move(path.nodes[0], path.at[0] + 1, path.nodes[0], path.at[0], 0)
    path.nodes[0].items[path.at[0]] = item
    for level in range(1, tree._height + 1):
        path.nodes[level].links[path.at[level]].size += 1
        path.nodes[level].items[path.at[level]] = path.nodes[level - 1].items[0]
    tree._ordered += 1
    return 0


cdef void drop_child(Ranking tree, Node* parent, Py_ssize_t at, int level) noexcept:
    tree.deallocate(parent.links[at].node, node_bytes(level - 1))
    move(parent, at, parent, at + 1, level)


cdef bint merge(Ranking tree, Node* parent, Py_ssize_t at, int level) noexcept:
    """Merges the children `at` and `at` + 1 if they exist and are small."""
    cdef Link* left = &parent.links[at]
    if not 0 <= at < parent.count - 1 or left.node.count + left[1].node.count > MERGED_MAX:
        return False
    move(left.node, left.node.count, left[1].node, 0, level - 1)
    left.size += left[1].size
    drop_child(tree, parent, at + 1, level)
    return True


cdef void erase(Ranking tree, Path* path, Py_ssize_t count) noexcept:
    """Removes `count` items of one leaf. Their records are not read."""
    cdef Node* node = path.nodes[0]
    cdef Node* child
    cdef Py_ssize_t at
    cdef int level
    move(node, path.at[0], node, path.at[0] + count, 0)
    for level in range(1, tree._height + 1):
        child, node, at = node, path.nodes[level], path.at[level]
        node.links[at].size -= count
        if not child.count:
            drop_child(tree, node, at, level)
            continue
        node.items[at] = child.items[0]
        if child.count <= MERGED_MAX // 2 and not merge(tree, node, at - 1, level):
            merge(tree, node, at, level)
    tree._ordered -= count
    while tree._height and node.count == 1:
        child = node.links[0].node
        tree.deallocate(node, node_bytes(tree._height))
        tree._root = node = child
        tree._height -= 1


cdef void erase_item(Ranking tree, Item item) noexcept:
    cdef Path path
    seek_item(tree, &path, item, inclusive=True)
    path.at[0] -= 1
    erase(tree, &path, 1)


cdef inline int check_ranks(Ranking tree, Py_ssize_t start, Py_ssize_t stop) except -1:
    if start < 0 or stop > tree._ordered:
        raise IndexError(stop)
    return 0


cdef Item* run_at(Ranking tree, Py_ssize_t rank, Py_ssize_t step, Py_ssize_t* count) noexcept:
    """Returns the item with a rank. It lowers `count` to the items that its leaf has from there on, in the
    direction `step`, and prefetches their records.
    """
    cdef Path path
    cdef Py_ssize_t at
    cdef Item* item
    seek_rank(tree, &path, rank)
    item = &path.nodes[0].items[path.at[0]]
    count[0] = min(count[0], path.nodes[0].count - path.at[0] if step > 0 else path.at[0] + 1)
    for at in range(count[0]):
        fetch(item[at * step].record)
    return item


cdef Py_ssize_t relocate_leaf(Ranking tree, Relocator relocator, Py_ssize_t rank) noexcept:
    """Defragments the nodes that lead to a rank, and the leaf's records from there down. Returns how many."""
    cdef Path path
    cdef Node** link = <Node**>&tree._root
    cdef Item* item
    cdef Py_ssize_t count = 0, index
    cdef int level
    seek_rank(tree, &path, rank)
    for level in range(tree._height, -1, -1):
        link[0] = <Node*>relocator.relocated(link[0], node_bytes(level))
        path.nodes[level] = link[0]
        if level:
            link = &link[0].links[path.at[level]].node
    while count <= path.at[0] and (relocator.budget > 0 or not count):
        item = &path.nodes[0].items[path.at[0] - count]
        count += 1
        if relocator.should_move(item.record):
            index = tree.index_of(item.record)
            tree.records[index] = <Record*>relocator.move(tree.records[index], tree.record_bytes(item.record))
            item.record = tree.records[index]
    for level in range(1, tree._height + 1):
        path.nodes[level].items[path.at[level]] = path.nodes[level - 1].items[0]
    return count


@cython.final
@cython.no_gc
cdef class Ranking(MemberTable):
    def __cinit__(self):
        self._root = new_node(self, 0)

    def __init__(self):
        self._payload_bytes = sizeof(double)

    def __dealloc__(self):
        if self._root != NULL:
            free_nodes(<Node*>self._root, self._height)

    cpdef double find_score(self, bytes member) except? -1:
        cdef Py_ssize_t index = self.find(member)
        return NAN if index < 0 else score_of(self.records[index])

    cpdef double set_score(self, bytes member, double score) except? -1:
        cdef Py_ssize_t count = self.count, index = self.add(member)
        cdef const Record* record = self.records[index]
        cdef double old = NAN if index == count else score_of(record)
        if old == score:
            return old
        try:
            insert(self, Item(score, record), is_last=False)
        except MemoryError:
            if index == count:
                self.remove_at(index)
            raise
        if index != count:
            erase_item(self, Item(old, record))
        memcpy(payload_of(record), &score, sizeof(double))
        return old

    cpdef bint append_all(self, ScoredList members) except -1:
        cdef Py_ssize_t at, index
        cdef Scored* member
        for at in range(members.count):
            member, index = &members.items[at], self.count
            if at + AHEAD < members.count:
                fetch(member[AHEAD].text)
            if self.insert(member.text, member.size) != index:
                return False
            memcpy(payload_of(self.records[index]), &member.score, sizeof(double))
            insert(self, Item(member.score, self.records[index]), is_last=True)
            if not self.count % SIGNAL_ITEMS:
                handle_signals()
        return True

    cpdef bint delete(self, bytes member) except -1:
        cdef Py_ssize_t index = self.find(member)
        if index < 0:
            return False
        erase_item(self, Item(score_of(self.records[index]), self.records[index]))
        self.remove_at(index)
        return True

    cpdef int delete_ranks(self, Py_ssize_t start, Py_ssize_t stop) except -1:
        cdef Item[FANOUT] removed
        cdef Path path
        cdef Py_ssize_t count, at
        check_ranks(self, start, stop)
        while start < stop:
            seek_rank(self, &path, start)
            count = min(stop - start, path.nodes[0].count - path.at[0])
            memcpy(removed, path.nodes[0].items + path.at[0], count * sizeof(Item))
            erase(self, &path, count)
            for at in range(count):
                self.remove_at(self.index_of(removed[at].record))
            stop -= count
            if (stop - start) % SIGNAL_ITEMS + count >= SIGNAL_ITEMS:
                handle_signals()
        return 0

    cpdef Py_ssize_t rank(self, double score, bytes member, bint inclusive) noexcept:
        cdef Path path
        cdef Py_ssize_t found, at
        cdef int level
        if member is None:
            seek(self, &path, score, NULL, 0, inclusive)
        else:
            seek(self, &path, score, PyBytes_AS_STRING(member), PyBytes_GET_SIZE(member), inclusive)
        found = path.at[0]
        for level in range(1, self._height + 1):
            for at in range(path.at[level]):
                found += path.nodes[level].links[at].size
        return found

    cpdef double score_at(self, Py_ssize_t rank) except? -1:
        cdef Path path
        check_ranks(self, rank, rank + 1)
        seek_rank(self, &path, rank)
        return path.nodes[0].items[path.at[0]].score

    cpdef int collect(self, ScoredList into, Py_ssize_t start, Py_ssize_t stop) except -1:
        cdef Py_ssize_t count, at, size
        cdef const char* text
        cdef Item* items
        check_ranks(self, start, stop)
        while start < stop:
            count = stop - start
            items = run_at(self, start, 1, &count)
            for at in range(count):
                text = member_of(items[at].record, &size)
                into.add_text(text, size, items[at].score)
            start += count
        return 0

    cpdef int collect_indexes(self, ScoredList into, Py_ssize_t start, Py_ssize_t stop) except -1:
        cdef Py_ssize_t at, size
        cdef const char* text
        for at in range(start, stop):
            text = member_of(self.record_at(at), &size)
            into.add_text(text, size, score_of(self.records[at]))
        return 0

    cpdef int write_range(
        self, ReplyBuilder out, Py_ssize_t start, Py_ssize_t stop, bint reverse, bint with_scores, bint nested
    ) except -1:
        cdef Py_ssize_t step = -1 if reverse else 1, left = stop - start, count, size, _
        cdef const char* text
        cdef Item* item
        check_ranks(self, start, stop)
        while left > 0:
            count = left
            item = run_at(self, start + left - 1 if reverse else stop - left, step, &count)
            for _ in range(count):
                if nested:
                    out.array(2)
                text = member_of(item.record, &size)
                out.bulk_at(text, size)
                if with_scores:
                    out.score(item.score)
                item += step
            left -= count
            if left % SIGNAL_ITEMS + count >= SIGNAL_ITEMS:
                handle_signals()
        return 0

    cdef void prefetch(self, bytes member, int step) noexcept:
        MemberTable.prefetch(self, member, step)
        if step < 2:
            fetch_node(<Node*>self._root, (<Node*>self._root).count if step else 1, self._height)

    def free_some(self, Py_ssize_t count):
        cdef Py_ssize_t kept = max(0, self._ordered - count), taken
        cdef Path path
        while self._ordered > kept:
            seek_rank(self, &path, self._ordered)
            taken = min(path.at[0], self._ordered - kept)
            path.at[0] -= taken
            erase(self, &path, taken)
        MemberTable.free_some(self, count)

    def relocate(self, Relocator relocator, Py_ssize_t left):
        if not self.relocate_arrays(relocator):
            return left
        left = min(left, self._ordered)
        while left:
            left -= relocate_leaf(self, relocator, left - 1)
            if relocator.budget <= 0:
                break
        return left

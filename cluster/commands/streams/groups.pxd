from starling.cluster.commands.streams.arguments cimport GroupRef, stream_id
from starling.cluster.store.values.integers cimport integer_text
from starling.cluster.store.values.stream_groups cimport Consumer, Group, PendingEntry
from starling.protocol.stream_id cimport format_id


cpdef list claim_command(GroupRef ref, bytes id_, PendingEntry pending)

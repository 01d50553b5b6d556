"""The value types and opcodes of the RDB format, numbered as in the rdb.h of Redis and of Valkey."""

from __future__ import annotations

from typing import Final

STRING: Final = 0
LIST: Final = 1
SET: Final = 2
ZSET: Final = 3
HASH: Final = 4
ZSET_2: Final = 5
MODULE_PRE_GA: Final = 6
MODULE_2: Final = 7
HASH_ZIPMAP: Final = 9
LIST_ZIPLIST: Final = 10
SET_INTSET: Final = 11
ZSET_ZIPLIST: Final = 12
HASH_ZIPLIST: Final = 13
LIST_QUICKLIST: Final = 14
STREAM_LISTPACKS: Final = 15
HASH_LISTPACK: Final = 16
ZSET_LISTPACK: Final = 17
LIST_QUICKLIST_2: Final = 18
STREAM_LISTPACKS_2: Final = 19
SET_LISTPACK: Final = 20
STREAM_LISTPACKS_3: Final = 21

# From here on, the type numbers of Redis and Valkey collide.
HASH_METADATA_PRE_GA: Final = 22
HASH_LISTPACK_EX_PRE_GA: Final = 23
HASH_METADATA: Final = 24
HASH_LISTPACK_EX: Final = 25
STREAM_LISTPACKS_4: Final = 26
STREAM_LISTPACKS_5: Final = 27
ARRAY: Final = 28
HASH_TEMPLATE_LISTPACK: Final = 29
HASH_TEMPLATE_LISTPACK_REF: Final = 30
HASH_TEMPLATE_ARRAY: Final = 31
HASH_TEMPLATE_ARRAY_REF: Final = 32
GCRA: Final = 33
VALKEY_HASH_2: Final = 22
VALKEY_PATH_HASH: Final = 23

TEMPLATE_HASHES: Final = frozenset(
    (HASH_TEMPLATE_LISTPACK, HASH_TEMPLATE_LISTPACK_REF, HASH_TEMPLATE_ARRAY, HASH_TEMPLATE_ARRAY_REF)
)
STREAMS: Final = frozenset(
    (STREAM_LISTPACKS, STREAM_LISTPACKS_2, STREAM_LISTPACKS_3, STREAM_LISTPACKS_4, STREAM_LISTPACKS_5)
)

ENTERPRISE_HINTS: Final = frozenset((107, 121))
"""Redis Enterprise's opcodes RAM_LRU and SLOT_NUM. Each has one length, which means nothing to other servers.

Source: https://github.com/redis/librdb/blob/main/src/lib/defines.h
"""

OPCODE_MIN: Final = 0x80
"""Types are numbered upwards from 0 and opcodes downwards from 255, which tells unknown ones apart."""

HASH_TEMPLATE: Final = 0xF2
KEY_META: Final = 0xF3
VALKEY_SLOT_IMPORT: Final = 0xF3
SLOT_INFO: Final = 0xF4
FUNCTION_2: Final = 0xF5
FUNCTION_PRE_GA: Final = 0xF6
MODULE_AUX: Final = 0xF7
IDLE: Final = 0xF8
FREQUENCY: Final = 0xF9
AUX: Final = 0xFA
RESIZE: Final = 0xFB
EXPIRE_MS: Final = 0xFC
EXPIRE_S: Final = 0xFD
SELECT: Final = 0xFE
EOF: Final = 0xFF

ENCODED_INT8: Final = 0xC0
ENCODED_INT16: Final = 0xC1
ENCODED_INT32: Final = 0xC2
ENCODED_LZF: Final = 0xC3

NODE_PLAIN: Final = 1
NODE_PACKED: Final = 2
"""The quicklist container types: a plain node is one large element, and a packed node is a listpack."""

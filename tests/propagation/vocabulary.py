"""The values from which random requests are made.

In all tables, `<name>` stands for a random value of the argument with that name. `@name` is replaced when the
request is sent: `@ms+20` and `@s+1` by a Unix time, and the others by an address or a node id.
"""

from __future__ import annotations

from tests.support.types import GENERATORS

_TEXTS = "1 2 3 7 -5 1.5 0.1 a b c v '' 9223372036854775807 " + "long" * 20
_RECORD = '{"a":[1,[2,3],{"a":[4],"n":0.1}],"ab":true,"n":2,"s":"x","o":{"n":7,"s":"é","t":false}}'
_RECORDS = ",".join([_RECORD] * 14)
_MEMBERS = ",".join(f'"member{number}":{number}' for number in range(100))
# Above 1 kB, a path splits a document. Reads do so too, so that the copies differ in their encodings.
_DOCUMENTS = f'{_RECORD} {_RECORD} {{"a":[{_RECORDS}],"n":1,"s":""}} {{{_MEMBERS},{_RECORD[1:]}'
_PATHS = (
    "$ $.a .a $.n n $.s $.o $.ab $.new $.member50 $.a[0] $.a[-1].a $.a[1:] $.* $.a[*].*"
    # These can match a value twice, or one inside another.
    ' $..a $..a $..n $..s $..* $..* ..a $..[0] $.a[1,1,0] $["a","ab","n","n"]'
    # A write to these reaches the replicas as one command per match, or as the whole document.
    ' $.a[?(@.n>0)] $.a[?(@.n<$.n||@.ab)].* $..[?(@>1)] $..[?(@=~"^x")] $..[?(@.a)].a'
    " $[?(@==true)] $..[?(@[0])]"
)

VALUES = {
    name: values
    for names, values in {
        "integer": "0 1 1 2 2 3 5 10 -1 -2",
        "double": "0 1 2 -1 0.1 0.2 0.3 1e16 -1e16 2.5 inf",
        "value element member member1 member2 pivot message arg ifeq-value ifne-value": _TEXTS,
        "field": "f g h 7",
        "seconds": "1 1 2 100 0",
        "milliseconds ms": "1 2 5 10 20 50 100 300 100000",
        "ttl": "0 0 5 50 100000 @ms+20 @ms-20",
        "unix-time-seconds": "@s+0 @s+1 @s+100 1",
        "unix-time-milliseconds": "@ms+0 @ms+1 @ms+5 @ms+20 @ms+100 @ms-5 @ms+100000 0",
        "timeout": "0.01 0.05",
        "db destination-db index1 index2": "0 0 1 2",
        "slot": "0 9000",
        "cursor": "0",
        "pattern library-name-pattern prefix": "* *a",
        "type": "string hash ReJSON-RL MBbloom-- trietype0",
        "start stop min max": "0 1 2 -1 (1 -inf +inf - + [a (c",
        "lowerbound upperbound": "-5 0 3 100",
        "ifdeq-digest ifdne-digest": "65cd25028f98f158 0000000000000000",
        "encoding": "u1 u8 i5 i64",
        "longitude latitude": "13 13.5 14",
        "radius width height": "100 100000",
        "id last-id stream-id max_deleted_entry_id": "1-1 1-2 1-3 2-0 2-1 3-5 5-1 9-9 0",
        "stream:start": "- 0 2-0",
        "end": "+ 5",
        "threshold": "0 1 2 3 5 10",
        "group groupname": "g g g h",
        "consumer consumername": "ann ann bob ''",
        "min-idle-time": "0 0 5",
        "pid iid producer-id idempotent-id": "p q",
        "hyperloglog:subcommand": "GETREG DECODE ENCODING TODENSE",
        "channel shardchannel": "{06S}news __keyevent@0__:expired",
        "library-name": "one two",
        "sha1": "e0e1f9fabfc9d4800c877a703b823ac0578ff8db",
        "username password clientname connection-name libname libver capability name path": "ann bob",
        "rule": "on nopass +@all ~* -set",
        "command command-name": "get set",
        "category categoryname module-name event section parameter": "keyspace memory",
        "endpoint-type": "none",
        "metric": "key-count",
        "node-id": "@primary-id",
        "document": _DOCUMENTS,
        "json:path": _PATHS,
        "json:value": f'1 0.1 true null "x" [] [1,[2]] {{"a":null,"n":3}} {{"a":[5]}} "{"long" * 270}" [1,',
        "suffix": f'"y" "\\u00e9\\n" "{"long" * 100}"',
        "indent newline space": "'' _",
        "item data": _TEXTS,
        "error_rate": "0.5 0.1 0.01 1e-322",
        # The largest would exceed maxmemory, where a primary refuses what a replica would not.
        "capacity expansion": "1 1 2 3 70000",
        "iterator": "0 1 2 3 9",
        "suggestion:string suggestion:prefix payload": "a ab ab Ab abc é ''",
    }.items()
    for name in names.split()
}
"""The values of each argument in a command's declared syntax, by `group:name`, name or numeric type."""

_SEARCHES = {
    "create _createifnx": [
        "h PREFIX 1 hash: SCHEMA <field> TAG",
        "j ON JSON SCHEMA $.n AS n NUMERIC",
        "j ON JSON FILTER @n>0 SCHEMA $.n AS n NUMERIC",
    ],
    "alter _alterifnx": ["h SCHEMA ADD <field> TEXT"],
    "dropindex _dropindexifx": ["h DD", "x"],
    "drop _dropifx": ["j", "x KEEPDOCS"],
    "aliasadd _aliasaddifnx aliasupdate": ["x h", "x j"],
    "aliasdel _aliasdelifx info": ["x"],
    "search aggregate explain explaincli": ["h *", "j *"],
    "hybrid": ["h SEARCH * VSIM @v abcd"],
    "config|get config|help": ["*"],
    "config|set": ["DEFAULT_DIALECT 1", "DEFAULT_DIALECT 2"],
    "tagvals": ["h <field>"],
    "cursor|read cursor|del": ["h 1"],
}

TEMPLATES = {
    **{f"ft.{name}": [f"FT.{name.upper().replace('|', ' ')} {args}" for args in choices]
       for names, choices in _SEARCHES.items() for name in names.split()},
    "select": ["SELECT <db>", "SELECT 0"],
    "auth": ["AUTH default any"],
    "hello": ["HELLO 2", "HELLO 3"],
    "multi": ["MULTI; EXEC"],
    "monitor": ["MONITOR; RESET"],
    "subscribe": ["SUBSCRIBE <channel>; UNSUBSCRIBE"],
    "psubscribe": ["PSUBSCRIBE *; RESET"],
    "ssubscribe": ["SSUBSCRIBE {06S}news; SUNSUBSCRIBE"],
    "client|list": ["CLIENT LIST"],
    "client|kill": ["CLIENT KILL TYPE replica", "CLIENT KILL TYPE normal"],
    "client|pause": ["CLIENT PAUSE 3 WRITE", "CLIENT PAUSE 30 WRITE", "CLIENT PAUSE 110 WRITE",
                     "CLIENT PAUSE 10 ALL"],
    "wait": ["WAIT 1 10", "WAIT 5 10"],
    "waitaof": ["WAITAOF 1 0 10", "WAITAOF 0 1 10"],
    "sync": ["SYNC; QUIT"],
    "psync": ["PSYNC ? -1; QUIT"],
    "replicaof": ["REPLICAOF NO ONE"],
    "slaveof": ["SLAVEOF NO ONE"],
    "failover": ["FAILOVER TIMEOUT 200"],
    "shutdown": ["SHUTDOWN ABORT"],
    "debug": ["DEBUG RELOAD", "DEBUG SET-ACTIVE-EXPIRE 0", "DEBUG SET-ACTIVE-EXPIRE 1", "DEBUG SLEEP 0.02",
              "DEBUG CHANGE-REPL-ID"],
    "command|docs": ["COMMAND DOCS get"],
    "command|info": ["COMMAND INFO get"],
    "migrate": ["MIGRATE @outsider 7000 <key> 0 100 REPLACE", "MIGRATE @outsider 7000 <key> 0 100 COPY",
                "MIGRATE @outsider 7000 '' 0 100 KEYS <key> <key>"],
    "sort": [
        f"SORT <key> {options} STORE <key>"
        for options in ("DESC", "ALPHA", "BY nosort", "BY {06S}* ALPHA", "BY hash:*->f GET hash:*->g GET #")
    ],
    "xread": ["XREAD BLOCK 20 STREAMS <key> $", "XREAD STREAMS <key> <key> <id> +"],
    "xreadgroup": [
        f"XREADGROUP GROUP <group> <consumer> {options} STREAMS {streams}"
        for options in ("COUNT 2", "NOACK", "BLOCK 20", "CLAIM 0", "CLAIM 10 BLOCK 50", "MAXCOUNT 1")
        for streams in ("<key> >", "<key> <id>", "<key> <key> > >")
    ],
    "json.numincrby": ["JSON.NUMINCRBY <key> <json:path> <double>"],
    "json.nummultby": ["JSON.NUMMULTBY <key> <json:path> <double>"],
    "json.numpowby": ["JSON.NUMPOWBY <key> <json:path> <double>"],
    "json.strappend": ["JSON.STRAPPEND <key> <json:path> <suffix>"],
    "json.arrpop": ["JSON.ARRPOP <key> <json:path>", "JSON.ARRPOP <key> <json:path> <integer>",
                    "HELLO 3; JSON.ARRPOP <key> FORMAT EXPAND <json:path> <integer>"],
    "cluster|meet": ["CLUSTER MEET 10.0.0.1 7000"],
    "cluster|addslots": ["CLUSTER ADDSLOTS 9000"],
    "cluster|addslotsrange": ["CLUSTER ADDSLOTSRANGE 9000 9001"],
    "cluster|delslots": ["CLUSTER DELSLOTS 9000; CLUSTER ADDSLOTS 9000"],
    "cluster|delslotsrange": ["CLUSTER DELSLOTSRANGE 9000 9001; CLUSTER ADDSLOTSRANGE 9000 9001"],
    "cluster|setslot": ["CLUSTER SETSLOT 0 STABLE"],
    "cluster|shared": ["CLUSTER SHARED STATUS"],
    "cluster|shape": ["CLUSTER SHAPE GET"],
    "cluster|drain": ["CLUSTER DRAIN @primary-id; CLUSTER UNDRAIN @primary-id"],
    "cluster|migration": ["CLUSTER MIGRATION STATUS ALL", "CLUSTER MIGRATION CANCEL ALL"],
    "cluster|migrateslots": ["CLUSTER MIGRATESLOTS SLOTSRANGE 0 0 NODE @target-id"],
    "cluster|import": ["CLUSTER IMPORT END FORCE"],
    "cluster|importapply": [
        "FLUSHALL; FUNCTION FLUSH; CLUSTER IMPORT START; CLUSTER IMPORTAPPLY <db> 5 SET <key> 1 PX <ms>;"
        " CLUSTER IMPORTAPPLY <db> 2 INCR <key> 3 SADD <key> <member>; CLUSTER IMPORT END FORCE"
    ],
}  # fmt: skip
"""The requests for commands whose syntax says too little, or whose effect must be undone to go on."""

EXCLUDED = {
    "cluster|reset": "Takes the node out of its cluster, so that it has no copies.",
    "cluster|forget": "Can only remove a copy.",
    "cluster|flushslots": "Leaves the keys without a primary.",
    "ft._define": "Clients cannot run it. The other FT commands propagate it.",
    "pfselftest": "Takes seconds and uses no key.",
}

FILLS = {
    "string": "SET <key> <integer>; SET <key> <value> PX <ms>",
    "bitmap": "SETBIT <key> 20 1",
    "hyperloglog": "PFADD <key> <element> <element>",
    "list": "RPUSH <key> <element> <element> <element>",
    "set": "SADD <key> <member> <member> <member>; SADD <key> <integer> <integer> <integer>",
    "sorted-set": "ZADD <key> <double> <member> <double> <member> <double> <member>",
    "geo": "GEOADD <key> <longitude> <latitude> <member> <longitude> <latitude> <member>",
    "hash": "HSET <key> f 1 g <value>; HSETEX <key> PX <ms> FIELDS 1 <field> <integer>",
    "stream": "XGROUP CREATE <key> g 0 MKSTREAM; XADD <key> 1-* f v; XADD <key> 1-* f v; XADD <key> 2-* f v;"
    " XREADGROUP GROUP g <consumer> COUNT 2 STREAMS <key> >",
    "json": "JSON.SET <key> $ <document>; JSON.SET <key> $ <document> NX",
    **{group: each.FILL for group, each in GENERATORS.items()},
    "suggestion": "FT.SUGADD <key> <suggestion:string> 1; FT.SUGADD <key> <suggestion:string> -1 INCR",
}
"""For each command group that has a data type, requests that give its other commands something to work on."""

SETTINGS = {
    "appendonly": "yes yes yes no",
    "appendfsync": "always everysec no",
    "aof-use-rdb-preamble": "yes no",
    "aof-timestamp-enabled": "yes no",
    "auto-aof-rewrite-min-size": "10kb 64mb",
    "no-appendfsync-on-rewrite": "yes no",
    "rdbcompression": "yes no",
    "rdb-format": "auto auto redis-7.4 redis-8.8",
    "repl-diskless-sync": "yes no",
    "repl-diskless-load": "disabled swapdb on-empty-db",
    "repl-backlog-size": "16kb 1mb",
    "replica-lazy-flush": "yes no",
    "maxmemory-policy": "allkeys-lru allkeys-lfu allkeys-random volatile-lru volatile-ttl noeviction",
    "lazyfree-lazy-eviction": "yes no",
    "lazyfree-lazy-expire": "yes no",
    "lazyfree-lazy-user-del": "yes no",
    "lazyfree-lazy-user-flush": "yes no",
    "notify-keyspace-events": "KEA ''",
    "hash-max-listpack-entries": "0 2 128",
    "set-max-intset-entries": "0 2 512",
    "zset-max-listpack-entries": "0 2 128",
    "list-max-listpack-size": "1 -2",
    "stream-node-max-entries": "1 3 100",
    "stream-idmp-duration": "1 100",
    "stream-idmp-maxsize": "1 100",
    "cluster-slot-stats-enabled": "yes no",
}
"""The directives that differ between the nodes and change during a history.

`hll-sparse-max-bytes` is not among them. As in Redis, it decides the bytes of a HyperLogLog's string.
"""

"""Series with compaction rules, and a bad write with its later good ones for each case."""

SUM = "TS.CREATERULE s d AGGREGATION sum 10"
RULES = (
    f"TS.CREATE s; TS.CREATE d; TS.CREATE e; {SUM}; TS.CREATERULE s e AGGREGATION twa 20;"
    " TS.MADD s 1 1 s 11 2 s 21 4"
)
LATER = "TS.ADD s 25 8 | TS.ADD s 41 16; TS.ADD s 12 32"
CASES = {
    "a sample in the open bucket": ("TS.ADD s 22 999", "TS.ADD s 23 8"),
    "a sample in a bucket that closes later": ("TS.ADD s 22 999", LATER),
    "a sample that closes a bucket": ("TS.ADD s 500 999", LATER),
    "a late sample": ("TS.ADD s 2 999", LATER),
    "deleted samples": ("TS.DEL s 0 21", LATER),
    "a deleted source": ("DEL s", LATER),
    "a deleted destination": ("DEL d", LATER),
    "both deleted": ("DEL s d", LATER),
    "a flush": ("FLUSHALL", LATER),
    "a flush without later writes": ("FLUSHALL", ""),
    "a deleted rule": ("TS.DELETERULE s d", LATER),
    "a new rule": ("TS.CREATE f; TS.CREATERULE s f AGGREGATION max 5", LATER),
    "a renamed source": ("RENAME s x", LATER),
    "a renamed destination": ("RENAME d x", LATER),
    "a later rename of the source": ("TS.ADD s 22 999", "RENAME s x | TS.ADD x 41 16"),
    "a later rename of the destination": ("DEL s", f"RENAME d x | {LATER}"),
    "a later rule": ("TS.ADD s 22 999", f"TS.CREATE f; TS.CREATERULE s f AGGREGATION max 5 | {LATER}"),
    "a later deletion of the rule": ("TS.ADD s 2 999", f"TS.DELETERULE s d | {LATER}"),
    "a later copy of the destination": ("TS.ADD s 22 999", f"{LATER}; COPY d x"),
}

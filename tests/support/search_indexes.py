"""A search index with all field types, for tests with real servers."""

CREATE = (
    "FT.CREATE i PREFIX 2 a: b: LANGUAGE german SCORE 0.5 STOPWORDS 1 und SCHEMA "
    "t AS text TEXT WEIGHT 2 NOSTEM SORTABLE g TAG SEPARATOR ; CASESENSITIVE INDEXMISSING SORTABLE l GEO "
    "v VECTOR HNSW 8 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2 M 5"
)
FILL = "HSET a:1 n 1", CREATE, "FT.ALTER i SCHEMA ADD n NUMERIC", "FT.ALIASADD x i", "HSET b:2 n 2"


def assert_filled(server, name="x"):
    reply = server.do("FT.SEARCH", name, "@n:[1 2]", "NOCONTENT", "SORTBY", "n")
    assert reply.split()[1::2] == [b":2", b"a:1", b"b:2"], reply


def definition(server, name="i"):
    """Returns the part of FT.INFO that does not depend on the keys."""
    return server.run(f"FT.INFO {name}").partition(b"num_docs")[0]

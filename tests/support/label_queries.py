"""Random requests for the commands that select time series by their labels."""

NAMES = (b"TS.MRANGE", b"TS.MREVRANGE", b"TS.MGET", b"TS.QUERYINDEX")
LABELS = {b"room": (b"a", b"b", b"c"), b"kind": (b"t", b"h"), b"Id": (b"1", b"2", b"10", b"x y")}
_REDUCERS = b"sum min max avg range count std.p std.s var.p var.s SUM".split()
_BAD_FILTERS = (b"room", b"", b"=", b"!=", b"room=(a", b"room=(a,)", b"room=(a,,b)", b"room=(a)b")


def draw_labels(random):
    """Returns the arguments after LABELS. A name may repeat."""
    names = random.choices([*LABELS], k=random.randint(1, 4))
    return [each for name in names for each in (name, random.choice(LABELS[name]))]


def _filter(random, signs):
    if random.random() < 0.02:
        return random.choice(_BAD_FILTERS)
    name = random.choice([*LABELS])
    values = random.choices((*LABELS[name], b"other"), k=random.randrange(5))
    value = random.choice((b"(%b)" % b",".join(values), b"(%b)" % b",".join(LABELS[name]), *values[:1]))
    return name + random.choice(signs) + (b"" if random.random() < 0.1 * len(signs) else value)


def _filters(random):
    filters = [_filter(random, [b"="]), *(_filter(random, (b"=", b"!=")) for _ in range(random.randrange(3)))]
    return random.sample(filters, len(filters))


def _shown(random):
    names = random.sample((*LABELS, b"id", b"other", b"__source__", b"__reducer__"), random.randrange(4))
    both = [b"WITHLABELS", b"SELECTED_LABELS", *names]
    return random.choices(([], [b"withlabels"], both[1:], both), (10, 10, 10, 1))[0]


def _range(random):
    argv = [random.choice((b"-", b"-", b"5", b"20")), random.choice((b"+", b"+", b"60", b"1000"))]
    argv += [b"LATEST"] * (random.random() < 0.3)
    argv += [b"FILTER_BY_TS", b"3", b"10", b"21", b"40"] * (random.random() < 0.1)
    argv += [b"FILTER_BY_VALUE", b"0", b"20"] * (random.random() < 0.15)
    argv += _shown(random)
    argv += [b"COUNT", random.choice((b"1", b"2", b"7", b"7", b"0"))] * (random.random() < 0.3)
    if random.random() < 0.4:
        aggregator = random.choice((b"sum", b"min", b"count", b"RANGE"))
        argv += [b"AGGREGATION", aggregator, random.choice((b"5", b"16", b"100"))]
        argv += [b"BUCKETTIMESTAMP", b"+"] * (random.random() < 0.2)
    argv += [b"FILTER", *_filters(random)]
    if random.random() < 0.5:
        argv += [b"GROUPBY", random.choice([*LABELS]), b"REDUCE", random.choice((*_REDUCERS, b"twa"))]
    return argv


def label_query(random):
    """Returns one request. It finds series that have labels from draw_labels()."""
    (name,) = random.choices(NAMES, (3, 2, 2, 2))
    if name == b"TS.QUERYINDEX":
        argv = [name, *_filters(random)]
    elif name == b"TS.MGET":
        argv = [name, *[b"LATEST"] * (random.random() < 0.3), *_shown(random), b"FILTER", *_filters(random)]
    else:
        argv = [name, *_range(random)]
    return argv[: random.randrange(1, len(argv))] if random.random() < 0.05 else argv

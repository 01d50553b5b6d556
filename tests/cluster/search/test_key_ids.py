"""Compares the table of ids with a dict."""

from random import Random

import pytest

from starling.cluster.search.indexing.key_ids import KeyIds

pytestmark = pytest.mark.both_builds


def test_it_finds_each_key_while_it_grows_and_shrinks():
    random, keys, model = Random(1), [], {}
    ids = KeyIds(keys)
    for add_share in (0.9, 0.5, 0, 1, 0):
        for _ in range(2000):
            key = b"%d" % random.randrange(200)
            assert ids.get(key) == model.get(key)
            assert ids.pop(key) == model.pop(key, None)
            if random.random() < add_share:
                model[key] = len(keys)
                keys.append(key)
                ids.add(model[key])
        ids.shrink()

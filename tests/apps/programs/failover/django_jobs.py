"""Django's own cache backend. There is no worker: a job stores two keys in one transaction."""

import jobs
from django.conf import settings
from django.core.cache import cache
from snippet import CACHES

settings.configure(CACHES=CACHES)
stored = {}


def store(number):
    values = {f"first:{number}": number, f"second:{number}": number}
    cache.set_many(values)
    stored.update(values)
    jobs.work(number)
    return values


def result_of(values):
    found = cache.get_many(stored)
    return sum(found[key] for key in values) if found == stored else "lost"


jobs.produce(store, result_of)

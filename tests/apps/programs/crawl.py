"""Crawls a graph of pages that link to each other, with Crawlee's Bloom deduplication.

Its arguments are a Redis URL and, optionally, the queue's alias. It prints each visit, and fetches nothing.
"""

import asyncio
import sys

from crawlee import service_locator
from crawlee.crawlers import BasicCrawler
from crawlee.storage_clients import RedisStorageClient
from crawlee.storages import RequestQueue

PAGES = 30


async def main(url, alias=None):
    service_locator.set_storage_client(
        RedisStorageClient(connection_string=url, queue_dedup_strategy="bloom")
    )
    crawler = BasicCrawler(request_manager=await RequestQueue.open(alias=alias), configure_logging=False)

    @crawler.router.default_handler
    async def visit(context):
        page = int(context.request.url.rpartition("/")[2])
        print("visited", page)
        await context.add_requests([f"http://localhost/{each % PAGES}" for each in (0, page + 1, page * 7)])
        await context.push_data({"page": page})

    await crawler.run(["http://localhost/0"])
    assert (await crawler.get_data()).count == PAGES


asyncio.run(main(*sys.argv[1:]))

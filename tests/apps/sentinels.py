"""What the tests of Sentinel clients need to find a monitored cluster."""

from contextlib import suppress

import redis

from tests.support.waiting import until

HOST, NAME, PASSWORD = "127.0.0.1", "mymaster", "secret"


def wait_for_instances(port, replicas, sentinels):
    def are_up():
        with suppress(redis.RedisError), redis.Redis(HOST, port, protocol=2) as client:
            found = [client.sentinel_master(NAME), *client.sentinel_slaves(NAME)]
            found += client.sentinel_sentinels(NAME)
            up = [each for each in found if "," not in each["flags"] and each["runid"]]
            return len(up) == 1 + replicas + sentinels and all(
                each.get("master-link-status", "ok") == "ok" for each in up
            )

    until("all instances to be up", are_up, 120, pause_s=0.1)

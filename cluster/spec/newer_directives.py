"""Declares the directives of Redis 7.2 to 8.8 and Valkey 9.1 for features that Starling lacks.

They are declared so that these servers' config files start a node. no_effect.py says for each whether it is
ignored, or refused unless it has its default. Newer directives that have an effect are in directives.py.

Source: CONFIG GET and CONFIG REWRITE of these servers.
"""

from __future__ import annotations

from starling.cluster.spec.option_kinds import (
    LONG_MAX,
    Boolean,
    Choice,
    Integer,
    Lines,
    Memory,
    Text,
    TextList,
)


class NewerDirectives:
    """The declarations, grouped by the server that introduced them."""

    # Redis 7.2 and 7.4, and so Valkey too
    locale_collate = Text()
    cluster_announce_human_nodename = Text(shared=False)
    cluster_ping_interval = Integer(0, 0, LONG_MAX, hidden=True)
    max_new_connections_per_cycle = Integer(10, 1, 1000)
    max_new_tls_connections_per_cycle = Integer(1, 1, 1000)

    # Redis 8 and Valkey
    prefetch_batch_max_size = Integer(16, 0, 128)
    tls_auth_clients_user = Choice("off", "cn uri off", shared=False)

    # Redis 8
    aof_load_corrupt_tail_max_size = Memory(0)
    array_slice_size = Integer(4096, 256, 65536)
    array_sparse_kmax = Integer(10, 0, 256)
    array_sparse_kmin = Integer(5, 0, 256)
    cluster_compatibility_sample_ratio = Integer(0, 0, 100)
    key_memory_histograms = Boolean(default=False)
    lazyexpire_nested_arbitrary_keys = Boolean(default=True, hidden=True)
    lookahead = Integer(16, 1)
    vset_force_single_threaded_execution = Boolean(default=False)

    # Valkey
    cluster_blacklist_ttl = Integer(60, 0, LONG_MAX)
    cluster_config_save_behavior = Choice("sync", "sync best-effort")
    cluster_manual_failover_timeout = Integer(5000, 1)
    cluster_message_gossip_perc = Integer(10, 1, 100, hidden=True)
    commandlog_large_reply_max_len = Integer(128, 0, LONG_MAX)
    commandlog_large_request_max_len = Integer(128, 0, LONG_MAX)
    commandlog_reply_larger_than = Integer(1 << 20, -1, LONG_MAX)
    commandlog_request_larger_than = Integer(1 << 20, -1, LONG_MAX)
    debug_context = Text(hidden=True)
    dual_channel_replication_enabled = Boolean(default=False)
    enable_debug_assert = Boolean(default=False, hidden=True, immutable=True)
    extended_redis_compatibility = Boolean(default=False)
    hash_seed = Text(immutable=True)
    import_mode = Boolean(default=False)
    io_threads_always_active = Boolean(default=False, hidden=True)
    min_io_threads_avoid_copy_reply = Integer(7, hidden=True)
    min_string_size_avoid_copy_reply = Integer(16384, hidden=True)
    min_string_size_avoid_copy_reply_threaded = Integer(65536, hidden=True)
    mptcp = Boolean(default=False, immutable=True)
    rdma_bind = TextList(shared=False)
    rdma_completion_vector = Integer(-1, -1, 1024, immutable=True)
    rdma_port = Integer(0, 0, 65535, shared=False)
    rdma_rx_size = Memory(1 << 20, immutable=True)
    repl_mptcp = Boolean(default=False, immutable=True)

    # Obsolete, but every one of these servers still accepts them in a config file
    list_max_ziplist_entries = Lines(1, 1)
    list_max_ziplist_value = Lines(1, 1)
    lua_replicate_commands = Lines(1, 1)

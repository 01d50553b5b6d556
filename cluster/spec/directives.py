"""Declares every configuration directive with its type, default and bounds.

These are the directives of redis.conf 7.0, those of newer servers that have an effect (for the others, see
newer_directives.py), and Starling's own. `make docs` generates docs/configuration.md from the declarations
and their docstrings. A directive without a docstring is listed in no_effect.py.

Source: https://redis.io/docs/latest/operate/oss_and_stack/management/config-file/
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Callable

from starling.cluster.spec.option_kinds import (
    AUTO,
    INT_MAX,
    LONG_MAX,
    Boolean,
    BufferLimit,
    BufferLimits,
    Choice,
    Events,
    File,
    FileName,
    Integer,
    IntegerOrAuto,
    Lines,
    Memory,
    MemoryOrPercent,
    Octal,
    OptionalDuration,
    PrimaryAddress,
    SavePoints,
    SecretFile,
    Text,
    TextList,
)
from starling.cluster.spec.seeds import parse_seeds

STARLING_ONLY = frozenset(
    (
        "archive-replay",
        "archive-replay-aliases",
        "cluster-balance",
        "cluster-found",
        "cluster-maintenance-notifications",
        "cluster-name",
        "cluster-ordinal",
        "cluster-replace-after-ms",
        "cluster-replicas",
        "cluster-seeds",
        "cluster-settle-ms",
        "cluster-shards",
        "cluster-external-port",
        "cluster-external-tls-port",
        "cluster-fast-failover",
        "cluster-gossip-fanout",
        "cluster-script-timeout-ms",
        "cluster-secret",
        "cluster-sick-failover",
        "cluster-slot-migration-max-bandwidth",
        "cluster-secret-file",
        "cluster-unsharded",
        "cluster-write-acks",
        "cluster-write-acks-timeout-ms",
        "debug-clock-offset-ms",
        "load-library",
        "repl-backlog-aof-size",
        "masterauth-file",
        "metrics-port",
        "rdb-format",
        "recovery-max-lag",
        "reported-redis-version",
        "requirepass-file",
        "sentinel-announce-port",
        "sentinel-announce-tls-port",
        "sentinel-master-name",
        "sentinel-port",
        "sentinel-require-auth",
        "sentinel-tls-port",
        "standalone-announce-port",
        "standalone-announce-tls-port",
        "standalone-port",
        "standalone-replica-announce-port",
        "standalone-replica-announce-tls-port",
        "standalone-replica-port",
        "standalone-replica-tls-port",
        "standalone-split-transactions",
        "standalone-tls-port",
        "standalone-wait-ms",
        "syslog-socket",
    )
)
"""The directives that Redis does not have."""
CLOCK_OFFSET_MAX_MS = 10**13


def _seeds(args: tuple[str, ...]) -> str | None:
    try:
        parse_seeds(args)
    except ValueError as error:
        return str(error)
    return None


def _cluster_name(arg: str) -> str | None:
    if not re.fullmatch(r"[A-Za-z0-9._\-]{0,64}", arg):
        return "A cluster name is at most 64 alphanumeric characters, dots, hyphens or underscores"
    return None


def _file_name(directive: str, kind: str, *, may_be_empty: bool = False) -> Callable[[str], str | None]:
    def check(arg: str) -> str | None:
        if not arg and not may_be_empty:
            return f"{directive} can't be empty"
        return f"{directive} can't be a path, just a {kind}" if set(arg) & set("/\\") else None

    return check


_SAVE_AND_NOSAVE = "shutdown options SAVE and NOSAVE can't be used simultaneously"
_SHUTDOWN_MODES = ("default", "default save nosave now force failover")


def _shutdown_modes(args: list[str]) -> str | None:
    return _SAVE_AND_NOSAVE if {"save", "nosave"} <= set(args) else None


def _hostname(arg: str) -> str | None:
    if len(arg) >= 256:
        return "Hostnames must be less than 256 characters"
    if not re.fullmatch(r"[A-Za-z0-9.\-]*", arg):
        return "Hostnames may only contain alphanumeric characters, hyphens or dots"
    return None


def _master_name(arg: str) -> str | None:
    # Events separate their fields with spaces, and INFO with commas and equals signs.
    if not re.fullmatch(r"[A-Za-z0-9._:\-]{1,128}", arg):
        return "The name must have 1 to 128 alphanumeric characters, dots, colons, hyphens or underscores"
    return None


def _one_line(arg: str) -> str | None:
    return "argument must not contain line breaks" if set(arg) & set("\r\n") else None


def _announced_ip(arg: str) -> str | None:
    # The address goes into bus messages and a nodes.conf line, which limit its length and characters.
    if not re.fullmatch(r"[A-Za-z0-9.:_%\-]{0,255}", arg):
        return "An announced address is at most 255 alphanumeric characters, dots, colons, hyphens, _ or %"
    return None


def _ip_address(version: int) -> Callable[[str], str | None]:
    def check(arg: str) -> str | None:
        try:
            is_valid = not arg or (ipaddress.ip_address(arg).version == version and "%" not in arg)
        except ValueError:
            is_valid = False
        return None if is_valid else f"Invalid IPv{version} address"

    return check


def _percentiles(args: tuple[str, ...]) -> str | None:
    for arg in args:
        if not re.fullmatch(r"-?\d{1,40}(\.\d{1,40})?", arg):
            return "Invalid latency-tracking-info-percentiles parameters"
        if not 0 <= float(arg) <= 100:
            return "latency-tracking-info-percentiles parameters should sit between [0.0,100.0]"
    return None


def _oom_scores(args: tuple[str, ...]) -> str | None:
    if len(args) != 3:
        return "wrong number of arguments"
    if not all(re.fullmatch(r"-?\d{1,5}", arg) and -2000 <= int(arg) <= 2000 for arg in args):
        return "Invalid oom-score-adj-values, elements must be between -2000 and 2000."
    return None


_TITLE_MAYBE_EMPTY = r"\{(title|server-mode|unixsocket)\}"
"""The variables of `proc-title-template` that can expand to nothing. A valid template needs more than
these.
"""
_TITLE_NEVER_EMPTY = r"\{(listen-addr|port|tls-port|config-file)\}|\{\{"


def _title(arg: str) -> str | None:
    shown = re.sub(_TITLE_NEVER_EMPTY, "x", re.sub(_TITLE_MAYBE_EMPTY, "", arg)).strip(" ")
    if not shown or "{" in shown:
        return "template format is invalid or contains unknown variables"
    return None


def _addresses(args: tuple[str, ...]) -> str | None:
    return "Too many bind addresses specified." if len(args) > 16 else None


def _bus_secrets(args: tuple[str, ...]) -> str | None:
    # Recorded bus traffic allows an offline dictionary attack on a short secret.
    if any(len(arg) < 16 for arg in args):
        return "Each cluster-secret needs at least 16 characters; use random ones"
    return "At most 8 cluster-secrets can be set at a time" if len(args) > 8 else None


class Directives:
    """The directive declarations. Each `#` comment starts a section of docs/configuration.md."""

    # Network
    bind = TextList(("*", "-::*"), check=_addresses, shared=False)
    """Addresses to listen on. A leading `-` makes an address optional."""
    bind_source_addr = Text(shared=False)
    """Source address of all outgoing connections."""
    port = Integer(6379, 0, 65535, shared=False)
    """TCP port for plaintext clients. 0 disables it."""
    metrics_port = Integer(0, 0, 65535, shared=False)
    """HTTP port for Prometheus metrics and health probes. 0 disables it. See docs/monitoring.md."""
    tcp_backlog = Integer(511, immutable=True)
    """Length of a client TCP port's accept queue."""
    unixsocket = Text(immutable=True)
    """Path of a Unix socket to listen on."""
    unixsocketperm = Octal(0, 0, 0o777, immutable=True)
    """File mode of the Unix socket."""
    unixsocketgroup = Text(immutable=True)
    """The group that owns the Unix socket."""
    timeout = Integer(0)
    """Seconds after which an idle client is disconnected. 0 means never."""
    tcp_keepalive = Integer(300)
    """Seconds between TCP keepalive probes. 0 disables them."""
    protected_mode = Boolean(default=True)
    """Accept only local clients while the default user has no password."""
    maxclients = Integer(10000, 1, 2**32 - 1, shared_range=(10, 2**32 - 1))
    """Maximum number of connected clients."""
    reported_redis_version = Choice("8.4", "8.4 7.4")
    """The Redis version in `INFO`, `HELLO` and Lua, by which clients choose their commands. It changes no
    other reply, and neither files nor replication."""
    socket_mark_id = Integer(0, 0, 2**32 - 1, immutable=True)
    """The firewall mark (SO_MARK) of the listening sockets, on Linux. It needs CAP_NET_ADMIN."""
    enable_protected_configs = Choice("no", "no yes local", immutable=True)
    """Allow CONFIG SET to change `dir` and `dbfilename`."""
    enable_debug_command = Choice("no", "no yes local", immutable=True)
    """Allow the DEBUG command. `local` means only for local clients."""
    debug_clock_offset_ms = Integer(0, -CLOCK_OFFSET_MAX_MS // 10, CLOCK_OFFSET_MAX_MS, immutable=True)
    """For tests: add this to the clock that commands see, from the start. It needs `enable-debug-command`."""
    enable_module_command = Choice("no", "no yes local", immutable=True)
    """Allow the MODULE command. Starling cannot load modules."""

    # TLS
    tls_port = Integer(0, 0, 65535, shared=False)
    """TCP port for TLS clients. 0 disables it."""
    tls_cert_file = File(shared=False)
    """The node's certificate, in PEM format."""
    tls_key_file = File(shared=False)
    """The private key of `tls-cert-file`."""
    tls_key_file_pass = Text(secret=True, shared=False)
    """The passphrase of `tls-key-file`."""
    tls_client_cert_file = File(shared=False)
    """The certificate for outgoing connections, if it differs from `tls-cert-file`."""
    tls_client_key_file = File(shared=False)
    """The private key of `tls-client-cert-file`."""
    tls_client_key_file_pass = Text(secret=True, shared=False)
    """The passphrase of `tls-client-key-file`."""
    tls_dh_params_file = File(shared=False)
    """Diffie-Hellman parameters for key exchange."""
    tls_ca_cert_file = File(shared=False)
    """The CA certificates that verify clients and peers."""
    tls_ca_cert_dir = File(shared=False)
    """Like `tls-ca-cert-file`, for a directory."""
    tls_auth_clients = Choice("yes", "no yes optional", shared=False)
    """Whether TLS clients must present a certificate."""
    tls_replication = Boolean(default=False, shared=False)
    """Use TLS to connect to the primary."""
    tls_cluster = Boolean(default=False, shared=False)
    """Use TLS on the cluster bus."""
    tls_protocols = Text(shared=False)
    """Allowed TLS versions, such as "TLSv1.2 TLSv1.3"."""
    tls_ciphers = Text(shared=False)
    """Allowed ciphers for TLS 1.2 and older."""
    tls_ciphersuites = Text(shared=False)
    """Allowed cipher suites for TLS 1.3."""
    tls_prefer_server_ciphers = Boolean(default=False, shared=False)
    """Prefer the node's cipher order to the client's."""
    tls_session_caching = Boolean(default=True, shared=False)
    """Let clients resume TLS sessions."""
    tls_auto_reload_interval = Integer(0, shared=False)
    """Seconds between reloads of the certificate, key and CA files. 0 means never. Files that would not
    work never replace ones that do."""
    tls_session_cache_size = Integer(20480, shared=False)
    tls_session_cache_timeout = Integer(300, shared=False)

    # Process
    daemonize = Boolean(default=False, immutable=True)
    """Run in the background."""
    supervised = Choice("no", "upstart systemd auto no", immutable=True)
    """The service manager to notify of readiness. It overrides `daemonize`. See docs/service.md."""
    pidfile = Text(immutable=True)
    """File to write the process id to."""
    loglevel = Choice("notice", "debug verbose notice warning", newer="nothing")
    """The lowest severity that is logged."""
    logfile = Text(immutable=True)
    """File to log to. Empty means standard output."""
    log_format = Choice("legacy", "legacy logfmt json")
    """The format of log lines, as in Valkey."""
    log_timestamp_format = Choice("legacy", "legacy iso8601 milliseconds")
    """The time format of log lines, as in Valkey."""
    hide_user_data_from_log = Boolean(default=False)
    """Redact the keys and values that tracebacks and load or replication errors quote. What a script logs
    with `redis.log` is kept."""
    syslog_enabled = Boolean(default=False, immutable=True)
    """Log to syslog too."""
    syslog_socket = Text(immutable=True)
    """The Unix datagram socket of the syslog daemon. Empty means the system's, such as `/dev/log`."""
    syslog_ident = Text("redis", immutable=True)
    """The program name in syslog."""
    syslog_facility = Choice(
        "local0", "user local0 local1 local2 local3 local4 local5 local6 local7", immutable=True
    )
    """The syslog facility."""
    crash_log_enabled = Boolean(default=True, shared=False)
    """Log a Python stack trace on a fatal signal such as SIGSEGV."""
    crash_memcheck_enabled = Boolean(default=True)
    databases = Integer(16, 1, immutable=True)
    """Number of databases. Use one value on all nodes of a cluster. See also `cluster-databases`."""
    always_show_logo = Boolean(default=False, immutable=True)
    """Log the startup banner even if the log is not a terminal."""
    set_proc_title = Boolean(default=True, immutable=True)
    """Show `proc-title-template` in `ps`. A command line with a password is hidden in any case."""
    proc_title_template = Text("{title} {listen-addr} {server-mode}", check=_title, shared=False)
    """The process title. Its other variables are `{port}`, `{tls-port}`, `{unixsocket}` and
    `{config-file}`."""
    ignore_warnings = Text()
    shutdown_timeout = Integer(10)
    """Seconds that a shutdown waits for replicas to catch up or take over, and to deliver its replies."""
    shutdown_on_sigint = Choice(*_SHUTDOWN_MODES, newer="safe", combines=True, check=_shutdown_modes)
    """SHUTDOWN options to use on SIGINT. See `shutdown-on-sigterm`."""
    shutdown_on_sigterm = Choice(*_SHUTDOWN_MODES, newer="safe", combines=True, check=_shutdown_modes)
    """SHUTDOWN options to use on SIGTERM. With `failover`, as in Valkey, a primary first hands over to a
    replica. With `safe`, a primary that owns slots ignores the signal."""
    hz = Integer(10, least=1, most=500)
    dynamic_hz = Boolean(default=True)
    disable_thp = Boolean(default=True, immutable=True)
    """Turn off transparent huge pages for the process, on Linux. They make forks copy more memory."""
    oom_score_adj = Choice("no", "no yes relative absolute", shared=False)
    """Whether and how to adjust the process's score for the Linux OOM killer."""
    oom_score_adj_values = TextList(("0", "200", "800"), check=_oom_scores, shared=False)
    """OOM score adjustments for a primary, a replica and a forked child."""
    io_threads = Integer(1, 1, 128, immutable=True)
    io_threads_do_reads = Boolean(default=False, immutable=True)
    jemalloc_bg_thread = Boolean(default=True)
    server_cpulist = Text(name="server_cpulist", alias="server-cpulist", immutable=True)
    """The CPUs that the node runs on, such as `0,2` or `0-7:2`, on Linux."""
    bio_cpulist = Text(name="bio_cpulist", alias="bio-cpulist", immutable=True)
    aof_rewrite_cpulist = Text(name="aof_rewrite_cpulist", alias="aof-rewrite-cpulist", immutable=True)
    """The CPUs that an AOF rewrite runs on."""
    bgsave_cpulist = Text(name="bgsave_cpulist", alias="bgsave-cpulist", immutable=True)
    """The CPUs that a background save or a full sync's snapshot runs on."""
    include = Lines(1, 1)
    """Read another config file at this point."""
    loadmodule = Lines(1, refusal="Modules are not supported")
    """Not supported: the node refuses to start. Use `load-library` instead."""
    load_library = Lines(1, 1)
    """A Python file with custom commands and functions. See docs/extending.md."""
    rename_command = Lines(2, 2)
    """Rename a command. An empty new name disables it. Replicas and the AOF get the built-in name, except
    once a Redis server has been a replica, or if another command has taken that name."""
    archive_replay = Boolean(default=False, hidden=True, immutable=True)
    """Internal: this is the temporary node of a restore. It treats the search indexes of a sharded cluster as
    a shard does, keeps expired keys, and can set its clock back. `DEBUG DIGEST` ignores the encoding and the
    cached count of HyperLogLogs."""
    archive_replay_aliases = Text(hidden=True, immutable=True)
    """Internal: the names from `rename-command` in the stream that a restore's temporary node replays."""

    # Testing
    use_exit_on_panic = Boolean(default=False, hidden=True, shared=False)
    """Exit with status 1 when DEBUG simulates a crash."""
    watchdog_period = OptionalDuration(200, hidden=True, shared=False)
    """Log a stack trace when the event loop stalls for this many milliseconds. 0 disables it."""
    key_load_delay = Integer(0, -INT_MAX - 1, hidden=True, shared=False)
    """Microseconds to sleep after loading each key."""
    rdb_key_save_delay = Integer(0, -INT_MAX - 1, hidden=True, shared=False)
    """Microseconds to sleep after saving each key."""
    loading_process_events_interval_bytes = Integer(2 << 20, 1024, hidden=True)
    lua_enable_deprecated_api = Boolean(
        default=False, hidden=True, immutable=True, alias="lua-enable-insecure-api"
    )

    # Snapshots
    save = SavePoints(((3600, 1), (300, 100), (60, 10000)))
    """Pairs of seconds and changes: take a snapshot once both have been reached. "" disables snapshots."""
    stop_writes_on_bgsave_error = Boolean(default=True)
    """Refuse writes while the last background save has failed."""
    rdbcompression = Boolean(default=True)
    """Compress strings in RDB files with LZF."""
    rdbchecksum = Boolean(default=True, immutable=True)
    """Write and verify the CRC64 checksum of RDB files."""
    rdb_format = Choice("auto", "auto redis-7.0 redis-7.4 redis-8.6 redis-8.8 valkey-9 valkey-9.0")
    """The server whose encodings are used in RDB files, AOF base files and DUMP payloads. `auto` uses Redis
    7.0's, except that data which came from a newer server is saved so that this server can load it again.
    `valkey-9` is for Valkey 9.1 and later."""
    rdb_version_check = Choice("strict", "strict relaxed")
    """`relaxed` tries to load files, full syncs and DUMP payloads of RDB versions that Starling does not
    know. An unknown type or opcode is still refused."""
    sanitize_dump_payload = Choice("no", "no yes clients")
    dbfilename = FileName(
        "dump.rdb", check=_file_name("dbfilename", "filename", may_be_empty=True), protected=True
    )
    """Name of the RDB file."""
    rdb_del_sync_files = Boolean(default=False)
    """Delete the RDB file of a full sync afterwards, if persistence is off."""
    rdb_save_incremental_fsync = Boolean(default=True)
    dir = FileName(".", protected=True, while_loading=False)
    """Directory for the RDB file, the AOF and nodes.conf."""

    # Append-only file
    appendonly = Boolean(default=True, while_loading=False)
    """Log every write to the append-only file (AOF). The default is no for a node that starts with `save ""`
    and has no AOF."""
    appendfilename = Text("appendonly.aof", check=_file_name("appendfilename", "filename"), immutable=True)
    """Base name of the AOF's files."""
    appenddirname = Text("appendonlydir", check=_file_name("appenddirname", "dirname"), immutable=True)
    """Name of the AOF's directory."""
    appendfsync = Choice("always", "everysec always no")
    """When the AOF is fsynced. See docs/durability.md."""
    no_appendfsync_on_rewrite = Boolean(default=False)
    """Skip AOF fsyncs while an AOF rewrite runs, except with `always` under `cluster-write-acks`."""
    auto_aof_rewrite_percentage = Integer(100)
    """Rewrite the AOF when it has grown by this percentage. 0 disables automatic rewrites."""
    auto_aof_rewrite_min_size = Memory(64 << 20)
    """Minimum AOF size for an automatic rewrite."""
    aof_load_truncated = Boolean(default=True)
    """Load an AOF whose last command is incomplete, instead of refusing to start."""
    aof_use_rdb_preamble = Boolean(default=True)
    """Write the AOF's base file in RDB format."""
    aof_timestamp_enabled = Boolean(default=False)
    """Write timestamp annotations to the AOF."""
    aof_rewrite_incremental_fsync = Boolean(default=True)
    aof_disable_auto_gc = Boolean(default=False)
    """Keep the old AOF files after a rewrite."""

    # Replication
    replicaof = PrimaryAddress(None, alias="slaveof", immutable=True)
    """Host and port of the primary to replicate, outside cluster mode."""
    masteruser = Text(secret=True, alias="primaryuser")
    """The ACL user that a replica authenticates as."""
    masterauth = Text(secret=True, alias="primaryauth")
    """The password that a replica authenticates with. Defaults to `$STARLING_MASTERAUTH`. The members of a
    cluster need none if they have the same `requirepass`.
    """
    masterauth_file = SecretFile()
    """File that holds `masterauth`. See docs/security.md."""
    replica_serve_stale_data = Boolean(default=True, alias="slave-serve-stale-data")
    """Serve reads while the link to the primary is down."""
    replica_read_only = Boolean(default=True, alias="slave-read-only")
    """Refuse client writes on a replica."""
    repl_diskless_sync = Boolean(default=True)
    """Stream a full sync to the replicas instead of writing an RDB file first."""
    repl_diskless_sync_delay = Integer(0)
    """Seconds to wait for more replicas before a diskless full sync. Redis defaults to 5. With 0, the wait
    is a small share of the sync's duration, and a replica that holds up another is synced separately."""
    repl_diskless_sync_max_replicas = Integer(0)
    """Skip the rest of `repl-diskless-sync-delay` once this many replicas are waiting. 0 means unlimited."""
    repl_diskless_load = Choice(
        "disabled", "disabled on-empty-db swapdb", newer="flushdb flush-before-load", while_loading=False
    )
    """Whether a replica loads a full sync straight from the socket. `flushdb` and `flush-before-load` act as
    `disabled`, which also holds only one dataset in memory."""
    repl_rdb_channel = Boolean(default=True, hidden=True)
    """Send a full sync's snapshot on a second connection, so that the replica buffers the writes meanwhile.
    Both sides need it."""
    replica_full_sync_buffer_limit = Memory(0)
    """How many bytes of writes a replica buffers during a full sync; the primary buffers the rest. 0 means
    the hard `client-output-buffer-limit` for replicas, but at least 64 MB."""
    repl_ping_replica_period = Integer(10, 1, alias="repl-ping-slave-period")
    """Seconds between a primary's PINGs to its replicas."""
    repl_timeout = Integer(60, 1)
    """Seconds of silence after which a replication link is closed."""
    repl_disable_tcp_nodelay = Boolean(default=False)
    repl_backlog_size = Memory(1 << 20, 1, least=16 << 10)
    """Size of the replication backlog. A larger one allows a partial resync after a longer outage."""
    repl_backlog_aof_size = Memory(256 << 20)
    """How much of the stream a partial resync may read from the AOF. 0 leaves only the backlog in memory."""
    repl_backlog_ttl = Integer(3600, 0, LONG_MAX)
    """Seconds without replicas after which the backlog is freed. 0 means never."""
    replica_priority = Integer(100, alias="slave-priority", shared=False)
    """With `cluster-shards 1` and under Sentinel, a replica with a lower number is promoted first, and one
    with 0 never."""
    propagation_error_behavior = Choice("ignore", "ignore panic panic-on-replicas")
    replica_ignore_disk_write_errors = Boolean(default=False)
    replica_announced = Boolean(default=True, shared=False)
    """Reported in INFO, where it tells Sentinel whether to list the replica."""
    min_replicas_to_write = Integer(0, alias="min-slaves-to-write")
    """Refuse writes unless this many replicas are within `min-replicas-max-lag`."""
    min_replicas_max_lag = Integer(10, alias="min-slaves-max-lag")
    """Maximum age in seconds of a replica's last ack for `min-replicas-to-write`."""
    recovery_max_lag = Integer(0)
    """Seconds by which `starling archive` may lag before `starling status` and the metrics report it. If set,
    a missing archiver is reported too. 0 means 60 s, from an archiver's first report until it is retired."""
    replica_announce_ip = Text(alias="slave-announce-ip", shared=False)
    """The address that a replica reports to its primary."""
    replica_announce_port = Integer(0, 0, 65535, alias="slave-announce-port", shared=False)
    """The port that a replica reports to its primary."""
    replica_lazy_flush = Boolean(default=False, alias="slave-lazy-flush")
    replica_ignore_maxmemory = Boolean(default=True, alias="slave-ignore-maxmemory")
    """Do not evict keys on a replica; apply only the primary's evictions."""

    # Security
    requirepass = Text(secret=True)
    """The password of the default user. Defaults to `$STARLING_REQUIREPASS`."""
    requirepass_file = SecretFile()
    """File that holds `requirepass`. See docs/security.md."""
    aclfile = Text(immutable=True)
    """File that holds the ACL users."""
    acllog_max_len = Integer(128, 0, LONG_MAX)
    """Maximum entries in ACL LOG."""
    acl_pubsub_default = Choice("resetchannels", "allchannels resetchannels")
    """The channel permissions of a new user."""
    user = Lines(1)
    """An ACL user and its rules, as for ACL SETUSER."""

    # Memory
    maxmemory = Memory(0, 0, 2**64 - 1)
    """Memory limit, above which keys are evicted or writes refused. 0 means unlimited."""
    maxmemory_policy = Choice(
        "noeviction",
        "volatile-lru volatile-lfu volatile-random volatile-ttl volatile-lrm "
        "allkeys-lru allkeys-lfu allkeys-random allkeys-lrm noeviction",
    )
    """Which keys are evicted at `maxmemory`. The `lrm` policies evict the least recently modified ones, and
    `OBJECT IDLETIME` then ignores reads.
    """
    maxmemory_samples = Integer(5, 1)
    """Keys sampled for each eviction. More samples are more accurate and cost more CPU."""
    maxmemory_eviction_tenacity = Integer(10, 0, 100)
    """How much eviction one request may wait for. 100 means unlimited."""
    maxmemory_clients = MemoryOrPercent(0)
    """Memory limit for all client buffers, above which the largest clients are disconnected."""
    active_expire_effort = Integer(1, 1, 10)
    lazyfree_lazy_eviction = Boolean(default=False)
    """Propagate evictions as UNLINK instead of DEL."""
    lazyfree_lazy_expire = Boolean(default=False)
    """Propagate expirations as UNLINK instead of DEL."""
    lazyfree_lazy_server_del = Boolean(default=False)
    lazyfree_lazy_user_del = Boolean(default=False)
    lazyfree_lazy_user_flush = Boolean(default=False)
    """Make FLUSHALL and FLUSHDB asynchronous by default."""
    lfu_log_factor = Integer(10)
    """How slowly the LFU counter grows. A higher value distinguishes hotter keys."""
    lfu_decay_time = Integer(1)
    """Idle minutes after which a key's LFU counter is decremented."""
    activedefrag = Boolean(default=False)
    """Move data out of sparsely used pages, so that they can be released. Needs the compiled build."""
    active_defrag_ignore_bytes = Memory(100 << 20, 1)
    """Fragmented bytes below which defragmentation does not start."""
    active_defrag_threshold_lower = Integer(10, 0, 1000)
    """Fragmentation, in percent of `used_memory`, below which defragmentation does not start."""
    active_defrag_threshold_upper = Integer(100, 0, 1000)
    """Fragmentation, in percent of `used_memory`, at which defragmentation uses the most CPU time."""
    active_defrag_cycle_min = Integer(1, 1, 99)
    """Percentage of the time that defragmentation uses at the lower threshold."""
    active_defrag_cycle_max = Integer(25, 1, 99)
    """Percentage of the time that defragmentation uses at the upper threshold."""
    active_defrag_cycle_us = Integer(500, 0, 100000)
    """Microseconds for which defragmentation runs at a time."""
    active_defrag_max_scan_fields = Integer(1000, 1, LONG_MAX)
    """Keys or elements that defragmentation examines between two looks at the clock, up to 10,000."""

    # Cluster
    cluster_enabled = Boolean(default=False, immutable=True)
    """Run as a cluster node."""
    cluster_config_file = Text("nodes.conf", immutable=True)
    """File in which the node stores its view of the cluster."""
    cluster_node_timeout = Integer(15000, 0, LONG_MAX, shared_range=(500, 3_600_000))
    """Milliseconds that a node may be unreachable before it counts as failing. A higher value tolerates
    longer pauses and delays failover."""
    cluster_port = Integer(0, 0, 65535, immutable=True)
    """Port of the cluster bus, for both TCP and UDP. 0 means the client port plus 10000."""
    cluster_gossip_fanout = Integer(3, 1, 64)
    """How many members a node probes each period and forwards each rumor to. A higher value spreads news in
    fewer hops and sends more messages per node."""
    cluster_secret = TextList(check=_bus_secrets, secret=True, shared=False)
    """Shared secret that authenticates and encrypts the cluster bus, of at least 16 characters. Up to 8 can
    be set, for rotation. Defaults to `$STARLING_CLUSTER_SECRET`. See docs/security.md."""
    cluster_secret_file = SecretFile()
    """File that holds `cluster-secret`, with one secret per line. See docs/security.md."""
    cluster_replica_validity_factor = Integer(10, alias="cluster-slave-validity-factor")
    """A replica that has been disconnected for more than about this many node timeouts does not fail over. 0
    means no limit."""
    cluster_migration_barrier = Integer(1)
    """How many replicas a primary keeps when one migrates to a primary without replicas."""
    cluster_allow_replica_migration = Boolean(default=True)
    """Let replicas migrate to other primaries automatically."""
    cluster_require_full_coverage = Boolean(default=True)
    """Refuse all keys while any slot is not served."""
    cluster_replica_no_failover = Boolean(default=False, alias="cluster-slave-no-failover", shared=False)
    """Do not promote this replica automatically."""
    cluster_fast_failover = Boolean(default=False)
    """Replace a primary as soon as it refuses connections, instead of after `cluster-node-timeout`. Set it on
    all nodes. The default is yes where `cluster-seeds` is set."""
    cluster_sick_failover = Boolean(default=False)
    """Make a primary hand over to a healthy replica if its disk fails or a script is stuck. The default is
    yes where `cluster-seeds` is set."""
    cluster_script_timeout_ms = Integer(0)
    """How long a script may run before it counts as stuck. With `cluster-sick-failover`, it is then killed
    or, if it has written, its primary is replaced. 0 means `cluster-node-timeout`."""
    cluster_allow_reads_when_down = Boolean(default=False)
    """Serve reads while the cluster is down."""
    cluster_write_acks = IntegerOrAuto(AUTO, 0, 1000)
    """With `auto`, a client gets its reply once all in-sync replicas have the write, however few there are. A
    number also requires that many. 0 means asynchronous replication, as in Redis. See docs/durability.md."""
    cluster_write_acks_timeout_ms = Integer(1000, 1, LONG_MAX)
    """Milliseconds that a reply waits for a replica. With `cluster-write-acks auto`, the replica then leaves
    the in-sync set. With a number, the client gets an error."""
    cluster_slot_stats_enabled = Choice("no", "no yes cpu net mem", combines=True)
    """Which metrics CLUSTER SLOT-STATS adds to key counts: cpu, net, mem, or yes for all. They can be changed
    at run time."""
    cluster_maintenance_notifications = Boolean(default=False)
    """Push SMIGRATING and SMIGRATED about slot migrations to clients that sent CLIENT MAINT_NOTIFICATIONS ON.
    redis-py and node-redis send that by default, and a push can cost them Pub/Sub messages or blocked
    commands. See docs/compatibility.md."""
    cluster_slot_migration_max_bandwidth = Memory(0)
    """Bytes per second that this node sends for all its atomic slot migrations together. 0 means unlimited.
    A migration cannot finish while clients write to its slots faster than this."""
    cluster_slot_migration_handoff_max_lag_bytes = Memory(1 << 20)
    """A slot migration starts its hand-over only when the target and its replicas lag by at most this much.
    Requests for the moving slots wait while the rest is applied."""
    slot_migration_max_failover_repl_bytes = Memory(0, -1)
    """The part of that lag that may still be unsent on the source. -1 means all of it."""
    cluster_slot_migration_write_pause_timeout = Integer(10000, 0, LONG_MAX)
    """Milliseconds that the source holds requests for the moving slots before it gives up the migration,
    unless it has already committed it."""
    cluster_slot_migration_sync_buffer_drain_timeout = Integer(60000, 0, LONG_MAX, hidden=True)
    """A slot migration fails if, after the snapshot, the target's lag does not shrink for this many
    milliseconds. 0 means unlimited."""
    cluster_slot_migration_max_archived_tasks = Integer(32, 1, hidden=True)
    """The number of ended migrations that CLUSTER MIGRATION STATUS ALL lists."""
    cluster_slot_migration_log_max_len = Integer(1000, 0, LONG_MAX)
    """The number of ended migrations that CLUSTER GETSLOTMIGRATIONS lists."""
    cluster_allow_pubsubshard_when_down = Boolean(default=True)
    """Serve sharded Pub/Sub while the cluster is down."""
    cluster_link_sendbuf_limit = Memory(0, 0, 2**64 - 1, shared=False)
    """Maximum bytes queued for one peer on the cluster bus. 0 means unlimited."""
    cluster_announce_hostname = Text(check=_hostname, shared=False)
    """The hostname that the node announces. Peers also resolve it to find a node whose IP address has
    changed."""
    cluster_preferred_endpoint_type = Choice("ip", "ip hostname unknown-endpoint")
    """The kind of address in MOVED, ASK, CLUSTER SLOTS and CLUSTER SHARDS."""
    cluster_announce_ip = Text(check=_announced_ip, shared=False)
    """The IP address that the node announces behind NAT."""
    cluster_announce_port = Integer(0, 0, 65535, shared=False)
    """The client port that the node announces. 0 means the real one."""
    cluster_announce_tls_port = Integer(0, 0, 65535, shared=False)
    """Like `cluster-announce-port`, for TLS."""
    cluster_announce_bus_port = Integer(0, 0, 65535, shared=False)
    """Like `cluster-announce-port`, for the cluster bus."""
    cluster_announce_client_ipv4 = Text(check=_ip_address(4), shared=False)
    """The address that IPv4 clients are given for this node, if it differs from the one that other nodes use.
    As in Valkey."""
    cluster_announce_client_ipv6 = Text(check=_ip_address(6), shared=False)
    """Like `cluster-announce-client-ipv4`, for IPv6."""
    cluster_announce_client_port = Integer(0, 0, 65535, shared=False)
    """The port that clients are given for this node, as in Valkey. 0 means `cluster-external-port` if that is
    set, and otherwise the port that other nodes use."""
    cluster_announce_client_tls_port = Integer(0, 0, 65535, shared=False)
    """Like `cluster-announce-client-port`, for TLS clients."""
    cluster_external_port = Integer(0, 0, 65535, shared=False)
    """An additional plaintext port, for clients outside the cluster's network. If it is set, only clients of
    an external port are given the `cluster-announce-client-*` addresses. 0 disables it."""
    cluster_external_tls_port = Integer(0, 0, 65535, shared=False)
    """Like `cluster-external-port`, for TLS clients."""

    # Self-managing cluster
    cluster_seeds = TextList(check=_seeds, shared=False)
    """The nodes through which this one finds its cluster, as `host:port` or `host:port@bus-port`. Give all
    nodes the same list. Founding a new cluster needs every seed. See docs/operations.md."""
    cluster_name = Text(check=_cluster_name, shared=False)
    """A node founds or joins a cluster only with seeds that have the same name."""
    cluster_found = Boolean(default=True, shared=False)
    """Whether blank nodes may found a new cluster. With no on a seed, they only join an existing one."""
    cluster_databases = Integer(1, 1, immutable=True)
    """Number of databases of a cluster. With `cluster-seeds` or `cluster-shards`, the default is the value of
    `databases`. With `cluster-shards 1`, the larger of the two applies. Use one value on all nodes."""
    cluster_unsharded = Boolean(default=False, immutable=True)
    """The older spelling of `cluster-shards 1`. With yes, `cluster-shards` is ignored."""
    standalone_port = Integer(0, 0, 65535, shared=False)
    """A port on which a self-managing cluster looks like one standalone primary. 0 disables it. See
    docs/one-address.md."""
    standalone_tls_port = Integer(0, 0, 65535, shared=False)
    """Like `standalone-port`, for TLS clients. It needs `tls-cluster yes`."""
    standalone_announce_port = Integer(0, 0, 65535, shared=False)
    """The port that clients are given for `standalone-port` behind NAT. 0 means the real one."""
    standalone_announce_tls_port = Integer(0, 0, 65535, shared=False)
    """Like `standalone-announce-port`, for `standalone-tls-port`."""
    standalone_wait_ms = Integer(30000, 100, INT_MAX)
    """Milliseconds that a client of `standalone-port` waits for a primary before it gets an error."""
    standalone_split_transactions = Boolean(default=False)
    """On `standalone-port`, in a spread database, split `MSET`, `JSON.MSET` and a `MULTI` without `WATCH` by
    slot, instead of refusing them if they span slots. They are then not atomic."""
    standalone_replica_port = Integer(0, 0, 65535, shared=False)
    """A port on which a replica serves the reads of whole databases itself, as a standalone replica.
    `sentinel-port` lists replicas with it. 0 disables it."""
    standalone_replica_tls_port = Integer(0, 0, 65535, shared=False)
    """Like `standalone-replica-port`, for TLS clients."""
    standalone_replica_announce_port = Integer(0, 0, 65535, shared=False)
    """Like `standalone-announce-port`, for `standalone-replica-port`."""
    standalone_replica_announce_tls_port = Integer(0, 0, 65535, shared=False)
    """Like `standalone-announce-port`, for `standalone-replica-tls-port`."""
    sentinel_port = Integer(0, 0, 65535, shared=False)
    """A port on which a node answers as a Sentinel. It needs `standalone-port`. 0
    disables it. See docs/reference/sentinel.md."""
    sentinel_tls_port = Integer(0, 0, 65535, shared=False)
    """Like `sentinel-port`, for TLS clients."""
    sentinel_announce_port = Integer(0, 0, 65535, shared=False)
    """Like `standalone-announce-port`, for `sentinel-port`."""
    sentinel_announce_tls_port = Integer(0, 0, 65535, shared=False)
    """Like `standalone-announce-port`, for `sentinel-tls-port`."""
    sentinel_master_name = Text("mymaster", check=_master_name)
    """The name under which clients of `sentinel-port` ask for the primary."""
    sentinel_require_auth = Boolean(default=False)
    """Make clients of `sentinel-port` authenticate as on the other ports. Otherwise they can discover the
    nodes' addresses without a password."""
    cluster_shards = Integer(0, 0, 16384, shared=False)
    """The number of shards that the cluster keeps by itself. 0 means that an administrator manages it. A
    cluster that is founded with 1 keeps its databases whole, needs `cluster-seeds`, and has 2 replicas by
    default. A new value applies once all live nodes have it. See docs/operations.md and docs/growing.md.
    """
    cluster_replicas = Integer(1, 0, 64, shared=False)
    """The number of replicas that each of those shards keeps."""
    cluster_ordinal = Integer(-1, -1, INT_MAX, shared=False)
    """This node's number in a numbered group, such as a StatefulSet, or -1. `starling scale --nodes N` drains
    the nodes from number N up."""
    cluster_settle_ms = Integer(10000, 0, LONG_MAX)
    """Milliseconds without a node joining, failing or returning before the cluster is founded or reshaped.
    A shard without a working replica does not wait."""
    cluster_replace_after_ms = Integer(300000, 0, LONG_MAX)
    """Milliseconds that a node may be FAIL before a spare replaces it and it is removed for good."""
    cluster_balance = Choice("slots", "off slots memory load")
    """What the cluster keeps even among its shards. With off, slots move only when the shape changes."""

    # Monitoring
    slowlog_log_slower_than = Integer(10000, -1, LONG_MAX, alias="commandlog-execution-slower-than")
    """Microseconds above which a command enters SLOWLOG. -1 disables the log."""
    slowlog_max_len = Integer(128, 0, LONG_MAX, alias="commandlog-slow-execution-max-len")
    """Maximum entries in SLOWLOG."""
    slowlog_entry_max_argc = Integer(32, 2)
    """Maximum arguments in a SLOWLOG entry."""
    slowlog_entry_max_string_len = Integer(128, 1, LONG_MAX)
    """Maximum bytes of one argument in a SLOWLOG entry."""
    availability_zone = Text(check=_one_line, shared=False)
    """The zone that INFO reports, as in Valkey. Clients use it to read from a nearby replica, and a
    self-managing cluster spreads each shard and the primaries over the zones."""
    latency_monitor_threshold = Integer(0, 0, LONG_MAX)
    """Milliseconds above which LATENCY records an event. 0 disables it."""
    latency_tracking = Boolean(default=True)
    """Keep a latency histogram for each command."""
    latency_tracking_info_percentiles = TextList(("50", "99", "99.9"), check=_percentiles)
    """The percentiles in INFO latencystats."""
    notify_keyspace_events = Events("")
    """The classes of keyspace notifications to publish. `A` leaves out `m`, `n`, `o` (`overwritten`) and `c`
    (`type_changed`).
    """
    busy_reply_threshold = Integer(5000, 0, LONG_MAX, alias="lua-time-limit")
    """Milliseconds that a script runs before other clients get BUSY and can kill it."""

    # Encodings and clients
    hash_max_listpack_entries = Integer(512, 0, LONG_MAX, alias="hash-max-ziplist-entries")
    """Maximum fields of a hash reported as listpack."""
    hash_max_listpack_value = Memory(64, alias="hash-max-ziplist-value")
    """Maximum field or value size in a hash reported as listpack."""
    list_max_listpack_size = Integer(-2, -INT_MAX - 1, alias="list-max-ziplist-size")
    """Maximum elements of a list reported as listpack, or -1 to -5 for 4 to 64 kB."""
    list_compress_depth = Integer(0)
    set_max_intset_entries = Integer(512, 0, LONG_MAX)
    """Maximum members of an integer set reported as intset."""
    set_max_listpack_entries = Integer(128, 0, LONG_MAX)
    """Maximum members of a set reported as listpack."""
    set_max_listpack_value = Memory(64)
    """Maximum member size in a set reported as listpack."""
    zset_max_listpack_entries = Integer(128, 0, LONG_MAX, alias="zset-max-ziplist-entries")
    """Maximum members of a sorted set reported as listpack."""
    zset_max_listpack_value = Memory(64, alias="zset-max-ziplist-value")
    """Maximum member size in a sorted set reported as listpack."""
    hll_sparse_max_bytes = Memory(3000)
    """Size above which a HyperLogLog switches to the dense encoding."""
    stream_node_max_bytes = Memory(4096)
    """Maximum size of a stream node."""
    stream_node_max_entries = Integer(100, 0, LONG_MAX)
    """Maximum entries in a stream node."""
    stream_idmp_duration = Integer(100, 1, 86_400)
    """Default seconds for which a stream remembers the ids of XADD IDMP, as in Redis 8.6."""
    stream_idmp_maxsize = Integer(100, 1, 10_000)
    """Default number of XADD IDMP ids that a stream remembers for each producer."""
    activerehashing = Boolean(default=True)
    client_output_buffer_limit = BufferLimits(
        {
            "normal": BufferLimit(0, 0, 0),
            "slave": BufferLimit(256 << 20, 64 << 20, 60),
            "pubsub": BufferLimit(32 << 20, 8 << 20, 60),
        }
    )
    """Hard limit, soft limit and soft seconds for the unsent replies of each client class."""
    client_query_buffer_limit = Memory(1 << 30, 1 << 20)
    """Maximum unprocessed input of one client."""
    proto_max_bulk_len = Memory(512 << 20, 1 << 20)
    """Maximum size of one request argument or string value."""
    tracking_table_max_keys = Integer(1000000, 0, LONG_MAX)
    """Maximum number of keys tracked for client-side caching. 0 means unlimited."""

"""The node's entry point: redis-server's command line, banner, signal handling and exit codes."""

from __future__ import annotations

__lazy_modules__ = ["starling.cluster.node.core.keepalive", "shutil"]

import gc
import os
import shutil
import signal
import sys
import time
from collections.abc import Callable
from contextlib import nullcontext
from functools import partial
from pathlib import Path

from starling.cluster.node.clients.ports import StartError
from starling.cluster.node.config import file as config_file
from starling.cluster.node.config.changes import DESCRIPTORS_RESERVED
from starling.cluster.node.config.file import ConfigError, UnreadableConfigError
from starling.cluster.node.config.library_files import load_libraries
from starling.cluster.node.config.secret_sources import VARIABLES
from starling.cluster.node.config.sources import ConfigSources
from starling.cluster.node.config.startup import load_options
from starling.cluster.node.core.keepalive import KeepAlive
from starling.cluster.node.engine_host import ProcessInfo
from starling.cluster.node.lifecycle.os_service import TITLE, OsService, can_set_title
from starling.cluster.node.os.busy_timer import stop_busy_timer
from starling.cluster.node.os.log_outputs import Syslog, follow_rotation, open_log
from starling.cluster.node.os.permission_advice import with_permission_advice
from starling.cluster.node.os.readiness import MULTIPLEXING_API
from starling.cluster.node.os.supervisor import become_daemon, find_supervisor
from starling.cluster.node.os.title import set_title
from starling.cluster.node.os.tuning import system_checks
from starling.cluster.node.os.world import OsWorld
from starling.cluster.node.runtime.errors import ErrorLog, error_text
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.server import ServerNode
from starling.cluster.server.host import Startup
from starling.cluster.spec.options import ServerOptions
from starling.cluster.spec.version import REDIS_VERSION, REDIS_VERSIONS, STARLING_VERSION
from starling.hot_path import is_outdated

_USAGE = """\
Usage: starling node [/path/to/redis.conf] [options] [-]
       starling node - (read config from stdin)
       starling node -v or --version
       starling node -h or --help
       starling node --check-system

Examples:
       starling node (run the server with default conf)
       echo 'maxmemory 128mb' | starling node -
       starling node /etc/redis/6379.conf
       starling node --port 7777
       starling node --port 7777 --replicaof 127.0.0.1 8888
       starling node --port 7000 --cluster-enabled yes
       starling node /etc/myredis.conf --loglevel verbose -

Each option is a directive of redis.conf, such as --maxmemory 1gb. They are all listed in the configuration
reference, docs/configuration.md. `redis-cli CONFIG GET '*'` shows those of a running node.

Passwords can also come from STARLING_REQUIREPASS, STARLING_MASTERAUTH and STARLING_CLUSTER_SECRET.
"""
_BANNER = r"""
      .--.
     /  o >     Starling, compatible with Redis %s (%d bit)
    /    /
   /  / /       Running in %s mode
  /  / /        Port: %d
 '--/_/         PID: %d
     ""
"""
_GC_YOUNG_OBJECTS = 5_000
_GC_NEVER = 1 << 30
_BLAS_THREADS = ("OPENBLAS_NUM_THREADS", "OMP_NUM_THREADS", "MKL_NUM_THREADS", "VECLIB_MAXIMUM_THREADS")
"""The first vector index imports numpy, whose BLAS would start a thread per core, and again after a fork."""


def main(argv: list[str]) -> int:
    """Runs one node and returns its exit code. `argv` excludes the program name."""
    if argv and (code := _handle_info_flags(argv)) is not None:
        return code
    for name in _BLAS_THREADS:
        os.environ.setdefault(name, os.environ.get("OMP_NUM_THREADS", "1"))
    line = config_file.read_command_line(argv)
    options = ServerOptions()
    startup = Startup(
        arguments=(sys.executable, *sys.orig_argv[1:]),
        directory=str(Path.cwd()),
        environment={name: os.environ[name] for name in VARIABLES.values() if name in os.environ},
    )
    config_path = str(Path(line.path).absolute()) if line.path else ""
    log = Log(print, lambda: time.time_ns() // 1_000_000, os.getpid())
    if line.reads_stdin:
        log("warning", "Reading config from stdin")
    try:
        warnings = load_options(options, line, config_path)
        if line.has_secret() and can_set_title(options):
            set_title(TITLE)  # Even with `set-proc-title no`.
        log_path = str(Path(options.logfile).absolute()) if options.logfile else ""
        supervisor = _prepare_process(options, log_path)
        world = OsWorld(keepalive_s=options.tcp_keepalive)
        world.source_host = options.bind_source_addr
        world.log_to(log_path)
    except UnreadableConfigError as error:
        log("warning", str(error))
        return 1
    except ConfigError as error:
        sys.stderr.write(str(error))
        return 1
    except OSError as error:
        sys.stderr.write(with_permission_advice(f"Can't open the log file: {error.strerror}", error) + "\n")
        return 1
    log = _open_log(options, partial(_write_log, world, log_path))
    _greet(log, REDIS_VERSIONS[options.reported_redis_version], has_config=bool(argv), warnings=warnings)
    service = OsService(world, options, log, supervisor=supervisor, config_path=config_path)
    try:
        service.begin()
        sources = ConfigSources(options, line, startup.directory, startup.environment)
        return _run(world, options, log, service, _describe_process(config_path, startup, sources))
    except Exception as error:
        # A daemon has no stderr for Python to print the traceback to.
        ErrorLog(log, world.now_ms).report("the main program", error)
        return 1


def _handle_info_flags(argv: list[str]) -> int | None:
    """Handles flags such as --version. Returns the exit code, or None if a node should run."""
    if argv[0] in ("-v", "--version"):
        build = f"starling-{STARLING_VERSION}"
        print(f"Redis server v={REDIS_VERSION} sha=00000000:0 malloc=libc bits=64 build={build}")
        return 0
    if argv[0] in ("-h", "--help"):
        sys.stderr.write(_USAGE)
        return 1
    if argv[0] == "--check-system":
        checks = system_checks()
        for name, warning in checks.items():
            print(f"[{name}]...{'skipped' if warning is None else 'WARNING:' if warning else 'OK'}")
            if warning:
                print(warning)
        return int(any(checks.values()))
    if argv[0] == "--test-memory":
        sys.stderr.write("--test-memory is not supported: use a memory tester of your system.\n")
        return 1
    if "--sentinel" in argv:
        sys.stderr.write("Sentinel mode is not supported: a Starling cluster fails over by itself.\n")
        return 1
    return None


def _prepare_process(options: ServerOptions, log_path: str) -> str:
    """Detects the service manager and returns its name, and daemonizes a node that has none.

    Raises OSError if the log file cannot be opened, while stderr and the exit code can still report that.
    """
    signal.signal(signal.SIGHUP, signal.SIG_IGN)
    with open(log_path, "a", opener=open_log) if log_path else nullcontext(sys.stdout) as output:
        log = _open_log(options, partial(print, file=output, flush=True))
        supervisor = find_supervisor(options.supervised, log)
    if options.daemonize and supervisor == "no":
        become_daemon()
    return supervisor


def _open_log(options: ServerOptions, write: Callable[[str], None]) -> Log:
    forward = None
    if options.syslog_enabled:
        forward = Syslog(options.syslog_socket, options.syslog_ident, options.syslog_facility).send
    log = Log(write, lambda: time.time_ns() // 1_000_000, os.getpid(), forward)
    log.configure(options)
    return log


def _write_log(world: OsWorld, path: str, line: str) -> None:
    if path:
        follow_rotation(path, world.log_file.fileno())
    world.log(line)


def _greet(log: Log, version: str, *, has_config: bool, warnings: list[str]) -> None:
    log("warning", "oO0OoO0OoO0Oo Starling is starting oO0OoO0OoO0Oo")
    build = "bits=64, commit=00000000, modified=0"
    log("warning", f"Redis version={version}, {build}, pid={log.pid}, just started")
    log("warning", f"Starling version={STARLING_VERSION}")
    if has_config:
        log("warning", "Configuration loaded")
    else:
        log("warning", "Warning: no config file specified, using the default config.")
    for warning in warnings:
        log("warning", warning)
    if is_outdated():
        log("warning", "Using the pure-Python build: the sources have changed since `make compiled`.")


def _describe_process(config_path: str, startup: Startup, sources: ConfigSources) -> ProcessInfo:
    system = os.uname()
    return ProcessInfo(
        executable=str(Path(startup.directory, sys.argv[0])),
        config_path=config_path,
        os_name=f"{system.sysname} {system.release} {system.machine}",
        multiplexing_api=MULTIPLEXING_API,
        startup=startup,
        sources=sources,
        restart=partial(_restart, startup),
    )


def _run(world: OsWorld, options: ServerOptions, log: Log, service: OsService, process: ProcessInfo) -> int:
    _allow_clients(world, options, log)
    if not options.cluster_enabled and (options.cluster_seeds or options.cluster_shards):
        log("warning", "WARNING cluster-seeds and cluster-shards are ignored without 'cluster-enabled yes'")
    try:
        load_libraries([path for (path,) in options.load_library], log)
        _limit_gc()
        node = ServerNode(world, options, log=log, service=service, process=process)
        _handle_signals(world, node)
        node.start(lambda: _announce(world, options, node.log), _freeze_gc)
    except StartError as error:
        log.role = "M"
        log("warning", with_permission_advice(str(error), error))
        world.close()
        return 1
    if node.cluster is not None:
        KeepAlive(world, log, node.server, node.cluster.driver, node.persistence.data_set).start()
    try:
        exit_code = world.run()
    finally:
        stop_busy_timer()
    if node.engine_host.restart_delay_ms is not None:
        process.restart(node.engine_host.restart_delay_ms)
    return exit_code


def _restart(startup: Startup, delay_ms: int) -> None:
    """Restarts the process with the same command line. exec() closes all open files and sockets."""
    stop_busy_timer()
    time.sleep(delay_ms / 1000)
    os.chdir(startup.directory)
    os.execv(startup.arguments[0], startup.arguments)


def _allow_clients(world: OsWorld, options: ServerOptions, log: Log) -> None:
    """Lowers maxclients to what the system allows, and sets spare descriptors aside."""
    possible = world.allow_descriptors(options.maxclients + DESCRIPTORS_RESERVED)
    world.reserve_descriptors(has_bus=options.cluster_enabled)
    if possible < options.maxclients + DESCRIPTORS_RESERVED:
        options.set("maxclients", [str(max(1, possible - DESCRIPTORS_RESERVED))])
        log(
            "warning",
            f"Current maximum open files is {possible}. maxclients has been reduced to {options.maxclients} "
            "to compensate for low ulimit. If you need higher maxclients increase 'ulimit -n'.",
        )


def _announce(world: OsWorld, options: ServerOptions, log: Log) -> None:
    """Writes the pid file and logs the startup banner. Call this only once the ports are open, because
    startup scripts take either as the sign that they can connect.
    """
    _set_socket_group(options)
    _write_pidfile(options, log)
    mode = "cluster" if options.cluster_enabled else "standalone"
    is_terminal = not options.logfile and not options.syslog_enabled and sys.stdout.isatty()
    if options.always_show_logo or is_terminal:
        version = REDIS_VERSIONS[options.reported_redis_version]
        world.log(_BANNER % (version, 64, mode, options.client_port(), world.pid))
    else:
        log("notice", f"Running mode={mode}, port={options.client_port()}.")


def _set_socket_group(options: ServerOptions) -> None:
    if options.unixsocket and options.unixsocketgroup:
        try:
            shutil.chown(options.unixsocket, group=options.unixsocketgroup)
        except (OSError, LookupError) as error:
            raise StartError(f"Failed to apply unixsocketgroup: {error_text(error)}") from error


def _write_pidfile(options: ServerOptions, log: Log) -> None:
    if options.daemonize and not options.pidfile:
        options.set("pidfile", ["/var/run/redis.pid"])
    if not options.pidfile:
        return
    try:
        Path(options.pidfile).write_text(f"{os.getpid()}\n")
    except OSError as error:
        log("warning", f"Failed to write PID file: {error.strerror}")


def _handle_signals(world: OsWorld, node: ServerNode) -> None:
    """Makes SIGTERM and SIGINT act like SHUTDOWN. A second SIGINT exits immediately."""
    received: list[signal.Signals] = []

    def end(number: signal.Signals, flags: str) -> None:
        if not (node.shutdown_manager.is_waiting or node.is_stopped):
            received.clear()  # Any earlier shutdown was aborted.
        if number in received and number is signal.SIGINT:
            node.log("warning", "You insist... exiting now.")
            os._exit(1)
        received.append(number)
        modes = flags.split()
        if "safe" in modes and "force" not in modes and node.core is not None and node.core.me.owned:
            node.log("warning", f"Ignoring {number.name}: shutdown is 'safe', and this primary owns slots.")
            return
        node.log("warning", f"Received {number.name} scheduling shutdown...")
        save = True if "save" in modes else False if "nosave" in modes else None
        now, force, failover = (flag in modes for flag in ("now", "force", "failover"))
        node.engine.when_idle(lambda: node.shutdown(save=save, now=now, force=force, failover=failover))

    world.on_signal(signal.SIGTERM, lambda: end(signal.SIGTERM, node.options.shutdown_on_sigterm))
    world.on_signal(signal.SIGINT, lambda: end(signal.SIGINT, node.options.shutdown_on_sigint))


def _limit_gc() -> None:
    """Disables full garbage collections.

    Keys and values contain no cycles, so reference counting frees them. Scanning millions of them would pause
    the node for seconds and find nothing. Only the two young generations are collected, at most 15,000
    objects at a time, which takes up to 5 ms.
    """
    gc.set_threshold(_GC_YOUNG_OBJECTS, 2, _GC_NEVER)


def _freeze_gc() -> None:
    """Excludes the objects loaded at startup from all future garbage collections."""
    gc.freeze()

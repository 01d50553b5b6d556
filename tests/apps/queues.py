"""Runs a producer and a worker of each queue library, also across a failover."""

import os
import re
import signal
import subprocess
import sys
from contextlib import ExitStack, suppress
from dataclasses import dataclass

from starling.tools.lib.errors import WaitTimeoutError
from tests.apps.javascript import PROGRAMS, javascript_environment
from tests.apps.packages import python_environment
from tests.apps.snippets import snippet
from tests.support.waiting import until

FOLDER = PROGRAMS / "failover"
KILLS = int(os.environ.get("STARLING_APP_KILLS", "0"))
BEFORE, AFTER, LAST = range(25), range(25, 50), 50
"""The jobs that are submitted before the kill, right after it, and once the worker has recovered."""
WAIT_S = 120
CLUSTER_ERRORS = re.compile(
    r"\b(MOVED|CROSSSLOT|CLUSTERDOWN|MASTERDOWN|NOREPLICAS|READONLY|UNCERTAIN)\b"
    r"|(Moved|CrossSlot|ClusterDown|MasterDown|ReadOnly)Error"
)


@dataclass(frozen=True)
class Library:
    """`in_flight` bounds the jobs that a worker has fetched at once. If its connection breaks, the library
    may drop them or deliver them again only minutes later. A worker that `may_exit` needs a supervisor.
    """

    packages: str
    worker: str
    in_flight: int
    may_exit: bool = False


REDIS_PY = "redis==8.2.1"
# Only the sizes of the worker pools are set, where they would depend on the machine.
LIBRARIES = {
    "celery": Library(f"celery==5.7.0 kombu==5.7.0 {REDIS_PY}", "celery -A celery_jobs worker -c 1", 8),
    "rq": Library(f"rq==3.1.0 {REDIS_PY}", "rq.cli worker --url {url}", 2, may_exit=True),
    "dramatiq": Library(f"dramatiq==2.2.1 {REDIS_PY}", "dramatiq dramatiq_jobs --processes 1", 16),
    "huey": Library(f"huey==3.5.5 {REDIS_PY}", "huey.bin.huey_consumer huey_jobs.huey", 1),
    "arq": Library("arq==0.28.0 redis==5.3.1", "arq arq_jobs.Worker", 21, may_exit=True),
    "django": Library(f"django==5.2.20 {REDIS_PY}", "", 0),
    "bullmq": Library("", "worker", 2),
}
SIDEKIQ = Library("", f"sidekiq --concurrency 2 --require {FOLDER / 'sidekiq_jobs.rb'}", 2)
"""Debian's. It returns no results, which run_across() needs."""


class Application(ExitStack):
    """A producer and a worker of one library, which run in `folder`."""

    def __init__(self, name, url, folder, *, sharded=False):
        super().__init__()
        self.name, self.library, self._folder = name, (LIBRARIES | {"sidekiq": SIDEKIQ})[name], folder
        self.exits = 0
        worker = self.library.worker.format(url=url).split()
        if self.library is SIDEKIQ:
            self._environment = dict(os.environ)
            self._producer_command, self._worker_command = ["ruby", worker[-1]], worker
        elif self.library.packages:
            (folder / "snippet.py").write_text(snippet(name, sharded=sharded))
            self._environment = python_environment(self.library.packages.split(), FOLDER, folder)
            self._producer_command = [sys.executable, FOLDER / f"{name}_jobs.py"]
            self._worker_command = worker and [sys.executable, "-m", *worker]
        else:
            (folder / "snippet.cjs").write_text(f"{snippet(name, sharded=sharded)}module.exports = options;")
            self._environment = javascript_environment()
            self._producer_command = ["node", FOLDER / f"{name}_jobs.cjs"]
            self._worker_command = [*self._producer_command, *worker]
        self._environment["REDIS_URL"] = url
        self._producer = self._worker = None
        (folder / "finished").touch()

    def _start(self, command, name):
        with (self._folder / f"{name}.out").open("w") as output, (self._folder / "log").open("a") as log:
            process = subprocess.Popen(
                command,
                cwd=self._folder,
                env=self._environment,
                stdin=subprocess.PIPE,
                stdout=output if name == "producer" else log,
                stderr=log,
                bufsize=0,
                start_new_session=True,
            )
        self.enter_context(process)
        self.callback(_kill_group, process)
        return process

    def start_worker(self):
        self._worker = self._worker_command and self._start(self._worker_command, "worker")

    def send(self, *arguments):
        """Sends the producer a line, and returns the number of its earlier answers."""
        self._producer = self._producer or self._start(self._producer_command, "producer")
        count = len(self._lines("producer.out"))
        self._producer.stdin.write(f"{' '.join(map(str, arguments))}\n".encode())
        return count

    def ask(self, *arguments):
        """Sends the producer a line, and returns its answer."""
        count = self.send(*arguments)
        return self.wait("the producer", lambda: self._lines("producer.out")[count:])[0]

    def _lines(self, name):
        return (self._folder / name).read_text().split("\n")[:-1]

    def unfinished(self, numbers):
        return {*numbers} - {*map(int, self._lines("finished"))}

    def log(self):
        return "\n".join(self._lines("log"))

    def wait(self, what, holds, timeout_s=WAIT_S):
        """Waits for a condition, and meanwhile restarts the worker as a supervisor would."""

        def supervised():
            assert self._producer.poll() is None, self.log()
            if self._worker and self._worker.poll() is not None:
                assert self.library.may_exit, self.log()
                self.exits += 1
                self.start_worker()
            return holds()

        return until(what, supervised, timeout_s)


def _kill_group(process):
    with suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)


def run_across(kill, name, url, folder, *, sharded=False):
    """Calls `kill` while the library works off a backlog, and checks that it carries on."""
    with Application(name, url, folder, sharded=sharded) as app:
        try:
            app.ask(*BEFORE)
            app.start_worker()
            app.wait("the first jobs", lambda: len(app.unfinished(BEFORE)) <= len(BEFORE) - 5)
            kill()
            app.ask(*AFTER)
            app.wait("the jobs", lambda: len(app.unfinished(range(LAST))) <= app.library.in_flight)
            # A worker that exits may have fetched later jobs first.
            app.wait("the later jobs", lambda: app.library.may_exit or not app.unfinished(AFTER))
            app.ask(LAST)
            assert app.ask("result") == str(2 * LAST)
        except BaseException:
            print(app.log())
            raise
        if KILLS:
            with suppress(WaitTimeoutError):
                app.wait("all jobs", lambda: not app.unfinished(range(LAST)), 5)
            print(f"\n{folder.name}: {len(app.unfinished(range(LAST)))} unfinished, {app.exits} worker exits")
        return app.log()

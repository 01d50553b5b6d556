"""What the parts of the recorder share."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import dataclass

from starling.tools.lib.archiver.clock import Clock
from starling.tools.lib.archiver.outside import Now, Outside
from starling.tools.lib.archiver.warning_log import WarningLog
from starling.tools.lib.archives.objects import Objects
from starling.tools.lib.errors import AdminError


@dataclass(frozen=True, slots=True)
class Context:
    outside: Outside
    objects: Objects
    now: Now
    clock: Clock
    warnings: WarningLog

    def use_storage[T](self, job: Callable[[Objects], T]) -> Future[T]:
        return self.outside.use_storage(self.objects, job)


def failure_of[T](result: Future[T]) -> str:
    """Returns why a finished request has failed, or "". Any other exception is a bug, and is raised."""
    try:
        result.result()
    except OSError as error:
        return str(error.strerror or error)
    except AdminError as error:
        return str(error)
    return ""

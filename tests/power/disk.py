"""A real filesystem on a loop-mounted image, whose power can be cut.

The image has what the filesystem has sent to its device, and nothing that is only in its cache. A copy of the
image is therefore what a power cut leaves, on a device that loses no write that it has completed.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import tempfile
from contextlib import closing
from functools import cache
from pathlib import Path

from tests.support.waiting import until

_SIZE_BYTES = 512 << 20
"""XFS needs 300 MB. The images are sparse."""
_FORMAT_OPTIONS = {"ext4": ("-T", "default", "-E", "lazy_itable_init=0"), "xfs": ()}
_MOUNT_OPTIONS = {"ext4": "loop", "xfs": "loop,nouuid"}
"""A copy has the UUID of its original, which a dying process or another mount namespace may still hold."""
FILESYSTEMS = tuple(_FORMAT_OPTIONS)


class Disk:
    """A new filesystem, mounted at `path`. Its image is a file beside that."""

    def __init__(self, path: Path, filesystem: str) -> None:
        self.path = path
        self._filesystem = filesystem
        self._image, self._copy = path.with_suffix(".img"), path.with_suffix(".cut")
        path.mkdir(parents=True)
        # This cleans up when its stdin closes, so even if we are killed. The loop device goes with the mount.
        self._janitor = subprocess.Popen(
            ["sh", "-c", 'read line; umount --lazy "$0"; rm -f "$@"', path, self._image, self._copy],
            stdin=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            start_new_session=True,
        )
        try:
            with self._image.open("wb") as file:
                file.truncate(_SIZE_BYTES)
            _run(f"mkfs.{filesystem}", "-q", *_FORMAT_OPTIONS[filesystem], self._image)
            self._mount()
        except BaseException:
            self.close()
            raise

    def close(self) -> None:
        self._janitor.communicate(b"\n")

    def cut(self) -> None:
        """Records the device as it is now. The processes that use it must be suspended, or have ended."""
        until("a moment without writeback", self._try_copy)

    def power_on(self) -> None:
        """Replaces the filesystem with what cut() has recorded, which the kernel then recovers."""
        _run("umount", "--lazy", self.path)
        self._image.unlink()
        self._copy.rename(self._image)
        self._mount()

    def power_cycle(self) -> None:
        self.cut()
        self.power_on()

    def _mount(self) -> None:
        _run("mount", "-t", self._filesystem, "-o", _MOUNT_OPTIONS[self._filesystem], self._image, self.path)
        device = self.path.stat().st_dev
        self._statistics = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")
        if self._statistics.with_name("queue").joinpath("iostats").read_text().strip() != "1":
            raise OSError("the loop device keeps no I/O statistics")

    def _try_copy(self) -> bool:
        """The kernel writes back when it likes, and freezing the filesystem would flush it. So a copy counts
        only if the device had no request meanwhile.
        """
        before = self._statistics.read_text()
        in_flight = int(before.split()[8])
        _run("cp", "--sparse=always", "--remove-destination", self._image, self._copy)
        return not in_flight and self._statistics.read_text() == before


@cache
def why_not(filesystem: str) -> str:
    """Returns why no such disk can be made here, or "" if one can."""
    if os.geteuid():
        return "mounting needs root"
    if shutil.which(f"mkfs.{filesystem}") is None:
        return f"mkfs.{filesystem} is not installed"
    try:
        with tempfile.TemporaryDirectory() as folder, closing(Disk(Path(folder, "disk"), filesystem)):
            return ""
    except OSError as error:
        return str(error)


def _run(*args: str | Path) -> None:
    done = subprocess.run(args, capture_output=True, text=True, check=False)
    if done.returncode:
        raise OSError(f"{args[0]} failed: {done.stderr.strip()}")

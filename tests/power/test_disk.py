"""Tests the disk that the other tests rely on."""

import os
import subprocess
import sys
from pathlib import Path

from tests.power.conftest import on_ext4
from tests.support.process import ROOT
from tests.support.waiting import until


def test_a_cut_keeps_what_was_fsynced_and_loses_the_rest(disk):
    def loses_the_rest():
        with (disk.path / "file").open("wb", buffering=0) as file:
            file.write(b"kept")
            os.fsync(file.fileno())
            file.write(b"lost")
        disk.power_cycle()
        found = (disk.path / "file").read_bytes()
        assert found.startswith(b"kept")
        (disk.path / "file").unlink()
        return found == b"kept"

    # Any program on this machine may flush all filesystems.
    assert any(loses_the_rest() for _ in range(3))


@on_ext4
def test_a_killed_test_leaves_no_mount_and_no_loop_device(tmp_path, filesystem):
    program = (
        "import os, sys, pathlib; from tests.power.disk import Disk; "
        "disk = Disk(pathlib.Path(sys.argv[1]), sys.argv[2]); disk.power_cycle(); os.killpg(0, 9)"
    )
    command = [sys.executable, "-c", program, tmp_path / "disk", filesystem]
    assert subprocess.run(command, cwd=ROOT, start_new_session=True, check=False).returncode == -9
    until("the unmount", lambda: str(tmp_path) not in Path("/proc/mounts").read_text())
    # A mount namespace that another test has just made can hold a device, which is released with it.
    devices = subprocess.check_output(["losetup", "--raw", "--output", "AUTOCLEAR,BACK-FILE"], text=True)
    assert f"0 {tmp_path}" not in devices
    until("the image to be deleted", lambda: not any(tmp_path.glob("disk.*")))

from __future__ import annotations

import stat
from pathlib import Path

import pytest

from starling.tools.lib.local.tls import tls_files

pytestmark = pytest.mark.slow


def test_certificates_are_generated_once(tmp_path: Path) -> None:
    files = tls_files(tmp_path)
    before = files.key.read_bytes()
    assert stat.S_IMODE(files.key.stat().st_mode) == 0o600
    assert tls_files(tmp_path) == files
    assert files.key.read_bytes() == before
    assert files.context().get_ca_certs()
    assert files.options(7001) | {"port": "0", "tls-port": "7001"} == files.options(7001)
    assert files.cli_args()[:3] == ["--tls", "--cacert", str(files.ca_file)]

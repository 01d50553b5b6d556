"""Clusters with whole and spread databases."""

import pytest

from tests.tools.archive.conftest import archiver  # noqa: F401 - a fixture
from tests.tools.backup.conftest import server  # noqa: F401 - a fixture


@pytest.fixture(autouse=True)
def _temporary_files(tmp_path, monkeypatch):
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))

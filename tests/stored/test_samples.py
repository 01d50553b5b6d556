"""Checks that the samples are complete, small, and say nothing about the machine that wrote them."""

import re
import tarfile

import pytest

from tests.stored.freeze.__main__ import SAMPLES
from tests.stored.samples import FOLDER, path_of, versions

ARCHIVES = sorted(FOLDER.glob("version_*/*.tar.xz"))


def test_every_version_has_all_its_samples():
    every = range(1, versions("server")[0] + 1)
    wanted = {path_of(each, name) for name, (has, _) in SAMPLES.items() for each in every if each in has}
    assert set(ARCHIVES) == wanted


@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda path: f"{path.parent.name}-{path.name}")
def test_a_sample_is_small_and_names_no_folder_or_owner_of_its_machine(archive):
    assert archive.stat().st_size < 64_000
    with tarfile.open(archive) as packed:
        for entry in packed:
            assert (entry.uid, entry.uname) == (0, "")
            assert not re.search(rb"/sample-|/home/|/root/|/Users/", packed.extractfile(entry).read()), (
                entry.name
            )

"""Builds the latest release's image, and upgrades a cluster that was started with its docker-compose.yml."""

from __future__ import annotations

from tests.containers.client import KEYS
from tests.containers.project import Project, free_port_prefix
from tests.support import releases


def unpack_latest(folder):
    """Unpacks the latest release into a new folder, with a Dockerfile that makes the pure-Python build."""
    folder.mkdir()
    releases.unpack(folder)
    # Compiling it would take minutes, and the stand-in base image holds the build of the present sources.
    dockerfile = folder / "Dockerfile"
    uncompiled = "RUN rm -rf starling/compiled && STARLING_HOT_PATH=interpreted pip wheel"
    dockerfile.write_text(dockerfile.read_text().replace("RUN pip wheel", uncompiled))
    return folder


def upgrade_and_check_keys(engine, shared):
    """Runs the upgrade in a Compose project of its own."""
    project = Project(engine, "old password", free_port_prefix())
    previous = unpack_latest(shared / "previous") / "docker-compose.yml"
    try:
        project.compose("up", "--build", "--detach", files=[previous])
        project.wait_until_healthy()
        project.write("old")
        previous_image = project.inspect("node1")["Image"]

        project.compose("up", "--build", "--detach", "--remove-orphans")
        assert project.inspect("node1")["Image"] != previous_image
        project.docker("image", "rm", previous_image, check=False)
        project.wait_until_healthy()
        assert project.count("old") == KEYS
        assert "stable" in project.compose("exec", "admin", "starling", "status", "node1:7000", "--wait")

        # The AOF now has the writes of both releases.
        project.write("new")
        project.compose("kill")
        project.start_nodes()
        assert (project.count("old"), project.count("new")) == (KEYS, KEYS)
    except AssertionError as error:
        error.add_note(project.diagnosis())
        raise
    finally:
        project.remove()

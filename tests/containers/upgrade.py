"""Upgrades a cluster that was started with the previous Dockerfile and docker-compose.yml."""

from __future__ import annotations

import yaml

from tests.containers.client import KEYS
from tests.containers.project import NODES, Project, free_port_prefix
from tests.support.releases import unpack

PREVIOUS = "84f0034b34aecb473cf9cf94806f04f4597c5ec8"
"""A commit whose image had a named user, and whose nodes saved only snapshots."""


def previous_compose_file(project, folder):
    """Returns the previous file, with the project's own image tag and published ports."""
    unpack(PREVIOUS, folder)
    # Compiling it would take minutes, and the stand-in base image holds the build of the present sources.
    dockerfile = folder / "Dockerfile"
    uncompiled = "RUN rm -rf starling/compiled && STARLING_HOT_PATH=interpreted pip wheel"
    dockerfile.write_text(dockerfile.read_text().replace("RUN pip wheel", uncompiled))
    file = folder / "docker-compose.yml"
    content = yaml.safe_load(file.read_text())
    for service in content["services"].values():
        service["image"] = project.image
    for index, node in enumerate(NODES):
        service = content["services"][node]
        service["ports"] = [f"127.0.0.1:{project.ports[node]}:{7000 + index}"]
        service["healthcheck"]["timeout"] = "60s"  # It starts Python, which is slow on a busy machine.
        if index:
            del service["build"]
            service["pull_policy"] = "never"
    content["services"]["create"]["pull_policy"] = "never"
    file.write_text(yaml.safe_dump(content))
    return file


def upgrade_and_check_keys(engine, shared):
    """Runs the upgrade in a Compose project of its own."""
    project = Project(engine, "old password", free_port_prefix())
    (shared / "previous").mkdir()
    previous = previous_compose_file(project, shared / "previous")
    anonymous_volumes = []
    try:
        project.compose("up", "--build", "--detach", files=[previous])
        anonymous_volumes += [mount["Name"] for mount in project.inspect("create")["Mounts"]]
        assert project.exit_code("create") == 0
        writes = "".join(f"SET old:{number} old:{number}\n" for number in range(KEYS))
        cli = project.in_container("redis-cli", "-c", "-h", "node1", "-p", "7000")
        assert project.run(cli, stdin=writes).split().count("OK") == KEYS
        previous_image = project.inspect("node1")["Image"]

        project.compose("up", "--build", "--detach", "--remove-orphans")
        project.docker("image", "rm", previous_image, check=False)
        project.wait_until_healthy()
        assert project.count("old") == KEYS
        # The cluster that `starling create` formed now manages itself.
        assert "stable" in project.compose("exec", "admin", "starling", "status", "node1:7000", "--wait")

        # The old snapshot must not replace the AOF at later starts.
        project.write("new")
        project.compose("kill")
        project.start_nodes()
        assert (project.count("old"), project.count("new")) == (KEYS, KEYS)
    except AssertionError as error:
        error.add_note(project.diagnosis())
        raise
    finally:
        project.remove()
        for volume in anonymous_volumes:
            project.docker("volume", "rm", "--force", volume)

"""Fixtures that render the Helm chart, and readers of its manifests."""

from __future__ import annotations

import json
import shutil

import pytest
import yaml

from starling.cluster.node.config import file as config_file
from starling.cluster.spec.options import ServerOptions
from tests.containers.conftest import unavailable
from tests.containers.engine import run
from tests.containers.kubernetes import programs
from tests.containers.release import CHART

IMAGE = "--set=image.repository=example/starling"
TLS = {"enabled": True, "existingSecret": "certificate"}


@pytest.fixture(scope="module")
def helm():
    if not (shutil.which("helm") or shutil.which("micromamba")):
        unavailable("neither helm nor micromamba is installed")
    return shutil.which("helm") or programs() / "bin/helm"


@pytest.fixture
def render(helm):
    """Returns a function that gives the manifests by kind. Of the two Services it keeps the headless one, and
    the check Job has the key "Check".
    """

    def manifests(release="cache", namespace="shop", *flags, chart=CHART, **values):
        command = [helm, "template", release, chart, f"--namespace={namespace}", IMAGE, "--values=-", *flags]
        found = yaml.safe_load_all(run(command, stdin=json.dumps(values)))
        return {"Check" if one["metadata"]["name"].endswith("-check") else one["kind"]: one for one in found}

    return manifests


def pod_of(manifest):
    return manifest["spec"]["template"]["spec"]


def config_of(manifests):
    """The config is part of the pod template, so a running pod never gets that of a later release."""
    return manifests["StatefulSet"]["spec"]["template"]["metadata"]["annotations"][
        "starling/config"
    ].splitlines()


def options_of(manifests):
    text = "\n".join([*config_of(manifests), manifests["ConfigMap"]["data"]["shape.conf"]])
    options = ServerOptions()
    config_file.load(options, text, read=lambda _path: "", enter=lambda _path: None)
    return options

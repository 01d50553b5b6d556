"""Runs the chart's passwords.py against a node with TLS."""

import os
import shutil
import sys

from starling.tools.lib.local.ports import free_port
from tests.containers.base_images import ROOT
from tests.support.certificates import Issued
from tests.support.process import output_of

SCRIPT = ROOT / "deploy/helm/starling/files/passwords.py"


def test_a_ca_that_the_nodes_accept_is_accepted_and_still_verified(start, tmp_path):
    ca, port, folder = Issued(), str(free_port()), tmp_path / "tls"  # It has no key usage.
    node = Issued(ca)
    folder.mkdir()
    for name, content in {"ca.crt": ca.pem, "tls.crt": node.pem, "tls.key": node.key}.items():
        (folder / name).write_bytes(content)
    files = (
        f"--tls-ca-cert-file {folder}/ca.crt --tls-cert-file {folder}/tls.crt --tls-key-file {folder}/tls.key"
    )
    start("--port", "0", "--tls-port", port, "--requirepass", "p", *files.split()).wait_for("Ready to accept")

    def run(tls_folder):
        command = sys.executable, SCRIPT, "add", "127.0.0.1", port, tls_folder
        return output_of(*command, env=os.environ | {"REDISCLI_AUTH": "p"})

    assert "Passwords added: 0" in run(folder)
    other = shutil.copytree(folder, tmp_path / "other")
    (other / "ca.crt").write_bytes(Issued().pem)
    assert "certificate verify failed" in run(other)

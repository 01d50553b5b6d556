from __future__ import annotations

import pytest

from starling.tools.lib.client.access import access
from starling.tools.lib.client.tls import tls_context
from starling.tools.lib.errors import AdminError
from tests.support.certificates import Certificates


def test_password_defaults_to_rediscli_auth(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("REDISCLI_AUTH", "secret")
    assert access().login == ("secret",)
    assert access(user="ann").login == ("ann", "secret")
    assert access(user="ann", password="other").login == ("ann", "other")
    monkeypatch.setenv("REDISCLI_AUTH", "from a file\n")
    assert access().login == ("from a file",)
    monkeypatch.delenv("REDISCLI_AUTH")
    assert access().login == ()
    with pytest.raises(AdminError, match="a user needs a password"):
        access(user="ann")


def test_certificate_options_require_tls(certificates: Certificates) -> None:
    assert access().tls is None
    assert access(tls=True, cacert=certificates.ca_file).tls is not None
    with pytest.raises(AdminError, match="require --tls"):
        access(cacert=certificates.ca_file)
    with pytest.raises(AdminError, match="cannot load the TLS certificates"):
        tls_context(certificates.folder / "nowhere", None, None)


@pytest.mark.slow
def test_every_admin_subcommand_has_the_access_options(starling) -> None:
    for subcommand in [
        "create",
        "check",
        "info",
        "fix",
        "reshard",
        "rebalance",
        "add-node",
        "del-node",
        "failover",
        "call",
    ]:
        text = starling(subcommand, "--help").out
        assert all(option in text for option in ("--user", "--password", "--cacert", "--insecure")), (
            subcommand
        )

"""Tests which TLS files may replace those in use."""

import pytest

from starling.cluster.node.os.tls_store import TlsStore
from starling.cluster.node.world import TlsError
from starling.cluster.server.tls_change import TlsChange
from starling.cluster.spec.options import ServerOptions
from tests.support.certificates import Issued, install

FUTURE, PAST = (86400, 90000), (-7200, -3600)
ROOT, OTHER = Issued(), Issued()
MIDDLE, LAPSED = Issued(ROOT, is_ca=True), Issued(ROOT, is_ca=True, valid_s=PAST)
GOOD = Issued(MIDDLE).files(MIDDLE)
BAD_FOR_SERVERS = {
    "not valid yet": Issued(MIDDLE, valid_s=FUTURE).files(MIDDLE),
    "expired": Issued(MIDDLE, valid_s=PAST).files(MIDDLE),
    "client only": Issued(MIDDLE, only="client").files(MIDDLE),
    "no intermediate": Issued(MIDDLE).files(),
    "expired intermediate": Issued(LAPSED).files(LAPSED),
    "half a certificate": {"cert": GOOD["cert"][:-100]},
    "another key": {"key": OTHER.key},
    "empty CA": {"ca_cert": b""},
    "CA not valid yet": {"ca_cert": Issued(valid_s=FUTURE).pem},
}
BAD_FOR_MEMBERS = BAD_FOR_SERVERS | {
    "server only": Issued(ROOT, only="server").files(),
    "unknown CA": Issued(OTHER).files(),
    "another CA": {"ca_cert": OTHER.pem},
}


class Node:
    def __init__(self, folder, directives, **files):
        self.folder, self.store, self.options = folder, TlsStore(), ServerOptions()
        for name, value in (install(folder, **files) | directives).items():
            self.options.set(name, [value])
        self.load(is_automatic=False)

    def load(self, *, is_automatic=True, **files):
        install(self.folder, **files)
        return self.store.load(self.options, is_automatic=is_automatic)

    def contexts(self):
        return [self.store.incoming("clients"), self.store.incoming("members"), self.store.outgoing()]

    def takes(self, **files):
        before = self.contexts()
        try:
            self.load(**files)
        except TlsError:
            assert self.contexts() == before
            return False
        assert not set(self.contexts()) & set(before)
        return True


@pytest.fixture(params=["TLSv1.2", "TLSv1.3"])
def member(tmp_path, request):
    return Node(tmp_path, {"tls-cluster": "yes", "tls-protocols": request.param}, ca_cert=ROOT.pem, **GOOD)


@pytest.mark.parametrize("fault", BAD_FOR_MEMBERS)
def test_a_member_keeps_working_files(member, fault):
    assert not member.takes(**BAD_FOR_MEMBERS[fault])
    assert member.takes(ca_cert=ROOT.pem, **Issued(ROOT).files())
    assert {each.verify_mode.name for each in member.contexts()} == {"CERT_REQUIRED"}


@pytest.mark.parametrize("fault", BAD_FOR_SERVERS)
def test_a_server_that_trusts_only_its_clients_ca_keeps_working_files(tmp_path, fault):
    node = Node(tmp_path, {}, ca_cert=OTHER.pem, **GOOD)
    assert not node.takes(**BAD_FOR_SERVERS[fault])
    assert node.takes(ca_cert=Issued().pem, **Issued(MIDDLE, only="server").files(MIDDLE))


@pytest.mark.parametrize("asks", ["yes", "no"])
def test_a_replica_needs_a_client_certificate_only_if_it_is_asked_for_one(tmp_path, asks):
    node = Node(tmp_path, {"tls-replication": "yes", "tls-auth-clients": asks}, ca_cert=ROOT.pem, **GOOD)
    assert node.takes(**BAD_FOR_MEMBERS["server only"]) == (asks == "no")


@pytest.mark.parametrize("trusted", [[ROOT], [ROOT, OTHER]], ids=["servers' CA", "both CAs"])
def test_separate_certificates_are_each_tried_in_their_role(tmp_path, trusted):
    def pair(usage):
        return Issued(ROOT, only="server").files() | Issued(OTHER, only=usage).files(prefix="client_")

    bundle = b"".join(each.pem for each in trusted)
    node = Node(tmp_path, {"tls-replication": "yes"}, ca_cert=bundle, **pair("client"))
    assert not node.takes(**pair("server"))
    assert node.takes(**pair("client"))


def test_only_the_removal_of_a_ca_concerns_established_peers(member):
    assert member.load(ca_cert=ROOT.pem + OTHER.pem) == TlsChange()
    assert member.load(**Issued(OTHER).files()) == TlsChange()
    assert member.load(ca_cert=OTHER.pem) == TlsChange(removes_ca=True)
    assert member.load(ca_cert=ROOT.pem, **GOOD) == TlsChange(removes_ca=True, rejects_previous=True)


def test_config_set_applies_to_clients_at_once_and_to_the_bus_when_it_works(member):
    before = member.contexts()
    assert member.load(is_automatic=False, ca_cert=OTHER.pem).bus_error
    assert member.load().bus_error
    assert [each in before for each in member.contexts()] == [False, True, True]
    assert member.load(is_automatic=False, **Issued(OTHER).files()).removes_ca

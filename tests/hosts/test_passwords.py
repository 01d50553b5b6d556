"""Rotates the password between the manual's procedures, on the config files in deploy/."""

import pytest

from tests.hosts.site import Site

pytestmark = [pytest.mark.release, pytest.mark.timeout(900), pytest.mark.xdist_group("procedures")]


def rotate(site, password):
    output = site.shell(
        f"""echo {password} > new.txt
        starling rotate-password a:7000 --new-password-file new.txt
        for host in {" ".join(site.names)}; do ssh $host "echo {password} > /etc/starling/password"; done
        cp new.txt password; REDISCLI_AUTH={password}
        starling rotate-password a:7000 --new-password-file new.txt --retire
        starling status a:7000"""
    )
    assert "Code:" not in output


def test_only_the_latest_password_works_after_a_restore_and_on_a_new_machine(network):
    with Site(network, "durable", 3) as site:
        site.deploy()
        rotate(site, "second")
        site.shell("starling call a:7000 CONFIG REWRITE; starling acl setuser a:7000 app on '>secret' +get")
        assert site.write()
        site.follow("procedures/restore.md", "Back up and restore", 1)
        rotate(site, "third")
        site.destroy(*site.names)
        site.follow("procedures/lost-shard.md", "Restore the whole cluster")
        site.add_host("x")
        site.follow("procedures/replace.md", "Replace a machine", hosts="a b x")
        assert not site.missing()
        for name in "abx":
            assert site.call(name, "AUTH", "second")[0].startswith("WRONGPASS")
            assert site.call(name, "AUTH", "third") == site.call(name, "AUTH", "app", "secret") == ["OK"]
        assert "Code:" not in site.shell("starling status a:7000")

"""Makes a running cluster accept the release's passwords, without restarting a pod.

Usage: passwords.py add|retire HOST PORT [TLS_FOLDER]

`add` runs before a release is applied, so a password is valid before any client can read it from the Secret.
`retire` runs afterwards, and also removes the passwords that the Secret has lost. A Job cannot see earlier
Secrets, so a disabled ACL user lists the chart's passwords while there are several. Others are never removed.

This script is part of the chart, so that it does not depend on the version of the image.
"""

import hashlib
import os
import ssl
import sys
import time
from typing import Any

import redis

LISTING_USER = "helm-passwords"
WAIT_S = 30
NO_LOGIN = (
    "The cluster accepts none of the Secret's passwords. Put the valid one in auth.secondPassword, or in the "
    "key second-password of your own Secret."
)


def passwords(*variables: str) -> list[bytes]:
    values = (os.fsencode(os.environ.get(name, "")).rstrip(b"\r\n") for name in variables)
    return [value for value in values if value]


def hashes(values: list[bytes]) -> set[str]:
    return {hashlib.sha256(value).hexdigest() for value in values}


def log_in(candidates: list[bytes], host: str, port: str, tls_folder: str = "") -> Any:
    options: dict[str, Any] = {"socket_timeout": WAIT_S, "socket_connect_timeout": 5, "retry": None}
    if tls_folder:
        files = {"ssl_ca_certs": "ca.crt", "ssl_certfile": "tls.crt", "ssl_keyfile": "tls.key"}
        options |= {option: f"{tls_folder}/{name}" for option, name in files.items()}
        options |= {"ssl": True, "ssl_check_hostname": False}
        # Python's strict checks reject certificates that the nodes accept, such as a CA without key usage.
        options["ssl_exclude_verify_flags"] = [ssl.VERIFY_X509_STRICT]
    for password in candidates:
        client = redis.Redis(host, int(port), **options | {"password": password})
        try:
            client.ping()
        except redis.AuthenticationError:
            continue
        return client
    raise redis.AuthenticationError(NO_LOGIN)


def hashes_of(client: Any, user: str) -> set[str]:
    return set((client.acl_getuser(user) or {}).get("passwords", ()))


def update(client: Any, applied: set[str], wanted: set[str], *, retires: bool) -> None:
    """Each step can be repeated, and the list always covers what the chart has added."""

    def share(*args: str) -> None:
        client.execute_command("CLUSTER", "SHARED", "ACL", *args)

    def change(user: str, mark: str, values: set[str]) -> None:
        if values:
            share("SETUSER", user, *(mark + value for value in values))

    accepted, listed = hashes_of(client, "default"), hashes_of(client, LISTING_USER)
    added, retired = wanted - accepted, accepted & (listed - wanted) if retires else set()
    if len(applied | wanted) > 1:
        # The node that answers may have a password only from its environment, so share each unlisted one.
        added |= wanted - listed
        change(LISTING_USER, "#", (applied | wanted) - listed)
    change("default", "#", added)
    change("default", "!", retired)
    if retires and listed and len(wanted) == 1:
        share("DELUSER", LISTING_USER)
    print(f"Passwords added: {len(wanted - accepted)}, retired: {len(retired)}.")


def main(step: str, *address: str) -> int:
    applied = passwords("REDISCLI_AUTH", "SECOND_PASSWORD")
    wanted = (step == "add" and passwords("NEXT_PASSWORD", "NEXT_SECOND_PASSWORD")) or applied
    # An upgrade that publishes no new password may be the repair of the cluster.
    is_required = step == "retire" or not set(wanted) <= set(applied)
    deadline_s = time.monotonic() + WAIT_S
    while True:
        try:
            with log_in(applied + wanted, *address) as client:
                update(client, hashes(applied), hashes(wanted), retires=step == "retire")
        except redis.RedisError as error:
            if isinstance(error, redis.exceptions.NoPermissionError) or "unknown command" in str(error):
                # The ACL commands may be disabled in a release that never changes its password.
                is_required = is_required and len({*applied, *wanted}) > 1
            if not is_required or time.monotonic() >= deadline_s:
                print(f"The passwords could not be updated: {error}")
                return int(is_required)
            time.sleep(1)
        else:
            return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))

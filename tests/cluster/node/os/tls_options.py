"""Server options that use the test certificates."""

from __future__ import annotations

from starling.cluster.spec.options import ServerOptions
from tests.support.certificates import Certificates


def options(certificates: Certificates, **changes: str) -> ServerOptions:
    """Returns options with the test certificates configured. `changes` overrides directives; "" clears
    one.
    """
    made = ServerOptions()
    settings = certificates.options() | {name.replace("_", "-"): value for name, value in changes.items()}
    for name, value in settings.items():
        made.set(name, [value])
    return made

"""The files for TLS, where the client programs run."""

from __future__ import annotations

import os
import re
from collections.abc import Callable
from dataclasses import replace

from hasteward import EngineContext, InvalidInput, Place, RunFailed, capture, located
from hasteward_sql import Address, Tls
from hasteward_standalone.collect.location import is_here

#: the errors of libpq and MySQL's client if neither an option nor their own configuration names a CA
_NO_CA = re.compile(
    r'\.postgresql/root\.crt" does not exist|home directory to locate root certificate'
    r"|CA certificate is required"
)
#: Debian and Alpine, Red Hat, SUSE, others
_BUNDLES = (
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
)
_FIRST_READABLE = 'for f in "${SSL_CERT_FILE-}" "$@"; do [ ! -r "$f" ] || { printf %s "$f"; break; }; done'
_FIRST_UNREADABLE = 'for f; do [ -f "$f" ] && [ -r "$f" ] || { printf %s "$f"; break; }; done'


def require_certificate(context: EngineContext, where: Place, address: Address) -> None:
    """Raise InvalidInput if the client certificate cannot be read: libpq would go on without it."""
    files = [file for file in (address.cert, address.key) if file]
    if not files:
        return
    if file := _script_output(context, where, _FIRST_UNREADABLE, *files):
        raise InvalidInput(
            f"{'--db-cert' if file == address.cert else '--db-key'} {file} cannot be read {located(where)}",
            hint="name a file where the client programs run",
            code="option.invalid",
        )


def with_system_cas[T](
    context: EngineContext, where: Place, address: Address, connect: Callable[[Address], T]
) -> T:
    """Call `connect`, and retry with the system's CA bundle if the client reports that it has no CA.

    The bundle is not passed at first, so that a CA in the client's own configuration remains the only trusted
    CA. MariaDB's and MongoDB's programs find the bundle by themselves.
    """
    try:
        return connect(address)
    except RunFailed as error:
        if address.tls is not Tls.VERIFY or address.ca or not _NO_CA.search(error.message):
            raise
    configured_bundle = os.environ.get("SSL_CERT_FILE", "") if is_here(where) else ""
    if bundle := _script_output(context, where, _FIRST_READABLE, configured_bundle, *_BUNDLES):
        return connect(replace(address, ca=bundle))
    raise InvalidInput(
        f"--db-tls verify needs a CA, and {where} has none",
        hint="give --db-ca FILE, or install ca-certificates there",
        code="option.invalid",
    )


def _script_output(context: EngineContext, where: Place, script: str, *files: str) -> str:
    return os.fsdecode(capture(context, where, ["sh", "-c", script, "sh", *files]).stdout)

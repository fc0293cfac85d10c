"""The certificate authorities that restic trusts. botocore would use a list of its own."""

from __future__ import annotations

import contextlib
import re
import ssl
from collections.abc import Iterator, Mapping
from pathlib import Path

from hasteward.adapters.memory import memory_file
from hasteward.domain.errors import InvalidInput

#: where Go looks on Linux: the first of these files, and everything in the directories
_FILES = (
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/pki/tls/cacert.pem",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/ssl/cert.pem",
)
_DIRECTORIES = "/etc/ssl/certs:/etc/pki/tls/certs"
_CERTIFICATE = re.compile(rb"-----BEGIN CERTIFICATE-----[\sA-Za-z0-9+/=]+-----END CERTIFICATE-----")


def authorities(environment: Mapping[str, str]) -> str | None:
    """A file with those of RESTIC_CACERT, or else of the system; None if there are none."""
    listed = environment.get("RESTIC_CACERT", "")
    try:
        texts = [Path(name).read_bytes() for name in listed.split(",") if name]
    except OSError as error:
        raise InvalidInput(f"{error.filename} in RESTIC_CACERT cannot be read: {error.strerror}") from error
    found = dict.fromkeys(one for text in texts or _system(environment) for one in _CERTIFICATE.findall(text))
    # Go passes over a broken certificate, while OpenSSL would refuse the whole file
    sound = [one for one in found if _sound(one)]
    if listed and not sound:
        raise InvalidInput(f"{listed} in RESTIC_CACERT holds no certificate")
    return memory_file(b"\n".join(sound)) if sound else None


def _system(environment: Mapping[str, str]) -> Iterator[bytes]:
    named = environment.get("SSL_CERT_FILE")
    files = [Path(named)] if named else [path for path in map(Path, _FILES) if path.exists()][:1]
    for directory in filter(None, (environment.get("SSL_CERT_DIR") or _DIRECTORIES).split(":")):
        with contextlib.suppress(OSError):
            files += sorted(Path(directory).iterdir())
    for file in files:
        with contextlib.suppress(OSError):
            yield file.read_bytes() if file.is_file() else b""


def _sound(certificate: bytes) -> bool:
    try:
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata=certificate.decode())
    except ssl.SSLError:
        return False
    return True

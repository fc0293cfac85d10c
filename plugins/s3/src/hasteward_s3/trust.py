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
    """Return the path of a bundle with the CAs in RESTIC_CACERT, or else the system's; None without any."""
    listed = environment.get("RESTIC_CACERT", "")
    try:
        texts = [Path(name).read_bytes() for name in listed.split(",") if name]
    except OSError as error:
        raise InvalidInput(f"{error.filename} in RESTIC_CACERT cannot be read: {error.strerror}") from error
    certificates: list[bytes] = []
    for text in texts or _system_ca_files(environment):
        certificates += _CERTIFICATE.findall(text)
    unique = dict.fromkeys(certificates)
    # Go passes over a broken certificate, while OpenSSL would refuse the whole file
    valid = [certificate for certificate in unique if _is_valid_certificate(certificate)]
    if listed and not valid:
        raise InvalidInput(f"{listed} in RESTIC_CACERT holds no certificate")
    return memory_file(b"\n".join(valid)) if valid else None


def _system_ca_files(environment: Mapping[str, str]) -> Iterator[bytes]:
    """Yield the content of the system's CA files, from the places where Go, and so restic, looks."""
    if configured := environment.get("SSL_CERT_FILE"):
        files = [Path(configured)]
    else:
        bundles = [path for path in map(Path, _FILES) if path.exists()]
        files = bundles[:1]
    directories = environment.get("SSL_CERT_DIR") or _DIRECTORIES
    for directory in directories.split(":"):
        if not directory:
            continue
        with contextlib.suppress(OSError):
            files += sorted(Path(directory).iterdir())
    for file in files:
        with contextlib.suppress(OSError):
            yield file.read_bytes() if file.is_file() else b""


def _is_valid_certificate(certificate: bytes) -> bool:
    try:
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata=certificate.decode())
    except ssl.SSLError:
        return False
    return True

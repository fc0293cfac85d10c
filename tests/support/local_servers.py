"""Helpers for tests that start local servers."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import NameOID

from hasteward_lab.ports import free_port as free_port  # noqa: PLC0414  tests import it from here

#: the system schemas of MariaDB and MySQL
_SYSTEM_SCHEMAS = {"information_schema", "performance_schema", "mysql", "sys", "hasteward_schema"}


@contextmanager
def mariadb_11_8() -> Iterator[None]:
    """Put MariaDB 11.8, which the operator ships, first on the PATH. Skip the test if it is missing."""
    programs = Path(__file__).resolve().parents[2] / ".tools" / "mariadb-11.8" / "bin"
    if not programs.exists():
        pytest.skip("needs MariaDB 11.8, which tools/setup fetches on Debian")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PATH", str(programs), prepend=os.pathsep)
        yield


def user_databases(schemas: str) -> list[str]:
    """Return the names in the output of SHOW DATABASES, without the system schemas and our own."""
    return [name for name in schemas.splitlines() if name not in _SYSTEM_SCHEMAS]


def make_certificate(folder: Path, name: str) -> Path:
    """Write a self-signed certificate for 127.0.0.2 to NAME.crt, and return that path.

    The key is written to NAME.key, and both together to NAME.pem.
    """
    key = ec.generate_private_key(ec.SECP256R1())
    subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "127.0.0.2")])
    now = datetime.now(UTC)
    day = timedelta(days=1)
    certificate = (
        x509.CertificateBuilder(subject, subject, key.public_key(), x509.random_serial_number())
        .not_valid_before(now - day)
        .not_valid_after(now + day)
        .add_extension(x509.SubjectAlternativeName([x509.IPAddress(ip_address("127.0.0.2"))]), critical=False)
        .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        .sign(key, hashes.SHA256())
        .public_bytes(Encoding.PEM)
    )
    key_pem = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    for suffix, content in (("crt", certificate), ("key", key_pem), ("pem", certificate + key_pem)):
        (folder / f"{name}.{suffix}").write_bytes(content)
    return folder / f"{name}.crt"

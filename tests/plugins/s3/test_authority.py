"""The bucket trusts the certificate authorities that restic trusts."""

from __future__ import annotations

import base64
import hashlib
import ssl
import subprocess
import threading
from collections.abc import Iterator
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from hasteward.domain.errors import DependencyError
from hasteward_s3.bucket import Bucket, ObjectLock
from hasteward_s3.rules import FileVersion

OWN = {"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_DEFAULT_REGION": "here"}
LOCK = ObjectLock("COMPLIANCE", 30)


class _Empty(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"<ListVersionsResult/>")

    def do_PUT(self) -> None:
        """Answer as Storj and MinIO before 2025 do."""
        body = self.rfile.read(int(self.headers["Content-Length"]))
        digest = base64.b64encode(hashlib.md5(body, usedforsecurity=False).digest()).decode()
        self.send_response(200 if self.headers["Content-MD5"] == digest else 400)
        self.end_headers()

    def log_message(self, *_arguments: object) -> None:
        """Suppress request logging."""


@pytest.fixture
def location(tmp_path: Path) -> Iterator[str]:
    """An empty bucket whose certificate is store.pem, signed by authority.pem. other.pem is another one."""
    for name in ("other", "authority", "store"):
        command = f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={name}"
        command += f" -addext subjectAltName=IP:127.0.0.1 -keyout {name}.key -out {name}.pem"
        command += " -CA authority.pem -CAkey authority.key" if name == "store" else ""
        subprocess.run(command.split(), cwd=tmp_path, check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "store.pem", tmp_path / "store.key")
    with HTTPServer(("127.0.0.1", 0), _Empty) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        thread = threading.Thread(target=server.serve_forever, args=(0.05,))
        thread.start()
        yield f"s3:https://127.0.0.1:{server.server_port}/backups"
        server.shutdown()
        thread.join()


def test_the_authority_among_the_files_of_a_repository_is_trusted(location: str, tmp_path: Path) -> None:
    bucket = Bucket(location, OWN, {"ca.crt": (tmp_path / "authority.pem").read_text()})

    assert list(bucket.versions()) == []


@pytest.mark.parametrize("names", [["store"], ["other", "authority"]], ids=["no root", "a list"])
def test_the_authorities_of_our_environment_apply_to_a_repository_with_its_own_credentials(
    location: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, names: list[str]
) -> None:
    monkeypatch.setenv("RESTIC_CACERT", ",".join(str(tmp_path / f"{name}.pem") for name in names))

    assert Bucket(location, OWN).files() == []


@pytest.mark.parametrize("variable", ["SSL_CERT_FILE", "SSL_CERT_DIR"])
def test_the_authorities_of_the_system_apply_unless_restic_is_given_its_own(
    location: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, variable: str
) -> None:
    (tmp_path / "broken.pem").write_text("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n")
    monkeypatch.setenv(variable, str(tmp_path / "authority.pem" if variable.endswith("FILE") else tmp_path))
    assert Bucket(location, OWN).files() == []

    monkeypatch.setenv("RESTIC_CACERT", str(tmp_path / "other.pem"))
    with pytest.raises(DependencyError, match="CERTIFICATE_VERIFY_FAILED"):
        Bucket(location, OWN).files()


def test_a_lock_is_sent_with_the_checksum_that_every_store_knows(
    location: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("RESTIC_CACERT", str(tmp_path / "authority.pem"))
    now = datetime.now(UTC)

    assert Bucket(location, OWN).extend_locks([FileVersion("config", "1", now, latest=True)], LOCK, now) == 1

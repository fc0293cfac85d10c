"""Real servers for repositories: restic's REST server, SeaweedFS and MinIO. `make setup` fetches them."""

from __future__ import annotations

import base64
import contextlib
import hashlib
import http.client
import json
import os
import shutil
import socket
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

import pytest
from local_servers import free_port

ALL_PERMISSIONS = ("Admin", "Read", "Write", "List", "Tagging")


def needs(program: str) -> pytest.MarkDecorator:
    """Skip a test if the program is not installed."""
    return pytest.mark.skipif(not shutil.which(program), reason=f"needs {program} on PATH (make setup)")


@contextlib.contextmanager
def rest_server(
    folder: Path, users: Mapping[str, str] | None = None, options: Sequence[str] = ()
) -> Iterator[str]:
    """Run restic-rest-server on `folder`; yields its URL without ``rest:``.

    `users` enables authentication.
    """
    port = free_port()
    argv = ["restic-rest-server", "--listen", f"127.0.0.1:{port}", "--path", str(folder)]
    if users:
        lines = [f"{user}:{{SHA}}{_sha1(password)}" for user, password in users.items()]
        (folder / ".htpasswd").write_text("\n".join(lines) + "\n", encoding="utf-8")
    else:
        argv.append("--no-auth")
    with _running([*argv, *options], folder / "server.log") as server:
        _wait_until_ready(server, lambda: _is_listening(port))
        yield f"http://127.0.0.1:{port}"


@contextlib.contextmanager
def s3_server(folder: Path, identities: Mapping[str, tuple[str, Sequence[str]]]) -> Iterator[str]:
    """Run an S3 server; yields its URL without ``s3:``.

    `identities` maps each access key to its secret and permissions (`ALL_PERMISSIONS`, or ``Read:BUCKET``
    and the like).
    """
    ports = [free_port() for _ in range(4)]
    master_port, volume_port, filer_port, s3_port = map(str, ports)
    accounts = [
        {"name": key, "credentials": [{"accessKey": key, "secretKey": secret}], "actions": list(actions)}
        for key, (secret, actions) in identities.items()
    ]
    (folder / "s3.json").write_text(json.dumps({"identities": accounts}), encoding="utf-8")
    argv = ["weed", "-v=0", "server", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", f"-dir={folder}"]
    argv += [
        f"-master.port={master_port}",
        f"-volume.port={volume_port}",
        "-filer",
        f"-filer.port={filer_port}",
    ]
    argv += [
        "-s3",
        f"-s3.port={s3_port}",
        f"-s3.config={folder}/s3.json",
        "-s3.port.iceberg=0",
        "-s3.iam.readOnly=false",
    ]
    argv += ["-master.telemetry=false", "-master.volumeSizeLimitMB=64", "-volume.max=60"]
    argv += ["-master.peers=none"]  # or the first write waits 15 s for an election
    with _running(argv, folder / "server.log") as server:
        _wait_until_ready(server, lambda: _answers(int(s3_port)))
        yield f"http://127.0.0.1:{s3_port}"


@dataclass(frozen=True)
class Minio:
    """A running MinIO. `root` holds the environment variables of its root account."""

    url: str
    root: Mapping[str, str]
    folder: Path

    def account(self, name: str, policy: str) -> dict[str, str]:
        """Create an account with this policy, and return its variables."""
        file = self.folder / f"{name}.json"
        file.write_text(policy, encoding="utf-8")
        secret = f"the-secret-of-{name}"
        self._administer("policy", "create", "here", name, str(file))
        self._administer("user", "add", "here", name, secret)
        self._administer("policy", "attach", "here", name, "--user", name)
        return {"AWS_ACCESS_KEY_ID": name, "AWS_SECRET_ACCESS_KEY": secret}

    def _administer(self, *arguments: str) -> None:
        credentials = ":".join(self.root.values())
        alias = self.url.replace("://", f"://{credentials}@")
        environment = {"PATH": os.environ["PATH"], "HOME": str(self.folder), "MC_HOST_here": alias}
        argv = ["minio-client", "--config-dir", str(self.folder / "client"), "admin", *arguments]
        result = subprocess.run(argv, env=environment, capture_output=True, text=True, check=False)
        assert result.returncode == 0, result.stderr


@contextlib.contextmanager
def minio_server(folder: Path, region: str) -> Iterator[Minio]:
    """Run MinIO on loopback, without its console, update checks and telemetry."""
    port = free_port()
    user = "root-of-the-tests"
    password = "the-secret-of-root"
    environment = {"PATH": os.environ["PATH"], "HOME": str(folder), "MINIO_SITE_REGION": region}
    environment |= {"MINIO_ROOT_USER": user, "MINIO_ROOT_PASSWORD": password}
    environment |= dict.fromkeys(("MINIO_UPDATE", "MINIO_BROWSER", "MINIO_CALLHOME_ENABLE"), "off")
    argv = ["minio", "server", "--quiet", "--address", f"127.0.0.1:{port}", str(folder / "data")]
    with _running(argv, folder / "server.log", environment) as server:
        _wait_until_ready(server, lambda: _answers(port, "/minio/health/cluster"))
        root = {"AWS_ACCESS_KEY_ID": user, "AWS_SECRET_ACCESS_KEY": password}
        yield Minio(f"http://127.0.0.1:{port}", root, folder)


def _sha1(password: str) -> str:
    return base64.b64encode(hashlib.sha1(password.encode()).digest()).decode()  # noqa: S324 (htpasswd's own)


@contextlib.contextmanager
def _running(
    argv: Sequence[str], log: Path, environment: Mapping[str, str] | None = None
) -> Iterator[subprocess.Popen[bytes]]:
    with log.open("wb") as output:
        server = subprocess.Popen(
            argv, stdout=output, stderr=output, stdin=subprocess.DEVNULL, env=environment
        )
        try:
            yield server
        finally:
            server.kill()
            server.wait()


def _wait_until_ready(
    server: subprocess.Popen[bytes], ready: Callable[[], bool], seconds: float = 60
) -> None:
    deadline = time.monotonic() + seconds
    while not ready():
        assert server.poll() is None, f"{server.args} has ended"
        assert time.monotonic() < deadline, f"{server.args} does not answer"
        time.sleep(0.02)


def _is_listening(port: int) -> bool:
    with socket.socket() as connection:
        return connection.connect_ex(("127.0.0.1", port)) == 0


def _answers(port: int, path: str = "/status") -> bool:
    """Whether S3 answers a request; it listens before its other components are ready."""
    with contextlib.suppress(OSError, http.client.HTTPException):
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=5)
        with contextlib.closing(connection):
            connection.request("GET", path)
            return connection.getresponse().status < http.HTTPStatus.INTERNAL_SERVER_ERROR
    return False

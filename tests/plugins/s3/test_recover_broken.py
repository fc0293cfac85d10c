"""After ``recover`` is killed, or its bucket fails or fills up midway, the next run completes."""

from __future__ import annotations

import http.client
import os
import subprocess
import sys
import threading
import time
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import urlsplit
from uuid import uuid4

import pytest
from stores import needs

from hasteward.domain.snapshots.listing import SnapshotTags
from hasteward_restic.password import Password
from hasteward_restic.program import ResticProgram
from hasteward_restic.repository import ResticRepository

pytestmark = [pytest.mark.servers, pytest.mark.long, pytest.mark.sweep(1), needs("weed")]
PASSWORD = "a password"
BUCKET = "my-backups"
TAGS = SnapshotTags("cnpg", "pg", "db", "backup", run="r", proof="commit-1")
CUT = -1


class FaultyProxy(ThreadingHTTPServer):
    """A proxy for an S3 server.

    After the first copies, each further one gets `trouble`: an HTTP status or a cut connection.
    """

    daemon_threads = True

    def __init__(self, url: str) -> None:
        super().__init__(("127.0.0.1", 0), _Request)
        self.behind = urlsplit(url).netloc
        self.trouble = 0
        self.copies = 0
        self.reached = threading.Event()

    def handle_error(self, request: object, client_address: object) -> None:
        """Ignore errors from killed clients."""


class _Request(BaseHTTPRequestHandler):
    server: FaultyProxy
    protocol_version = "HTTP/1.1"

    def log_message(self, *_words: object) -> None:
        """Suppress request logging."""

    def _pass_on(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length") or 0))
        if self.server.trouble and "x-amz-copy-source" in self.headers:
            self.server.copies += 1
            if self.server.copies > 2:
                self.server.reached.set()
                self._fail()
                return
        there = http.client.HTTPConnection(self.server.behind, timeout=60)
        # Keep the Host header, which is signed.
        there.request(self.command, self.path, body, dict(self.headers))
        answer = there.getresponse()
        self._say(answer.status, answer.read(), answer.headers)
        there.close()

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = _pass_on  # noqa: N815 (what http.server calls them)

    def _fail(self) -> None:
        if self.server.trouble == CUT:
            self.close_connection = True
        else:
            self._say(self.server.trouble, b"<Error><Code>InternalError</Code></Error>", {})

    def _say(self, status: int, body: bytes, headers: Mapping[str, str]) -> None:
        self.send_response(status)
        for name, value in headers.items():
            if name.lower() not in {"content-length", "transfer-encoding", "connection", "date", "server"}:
                self.send_header(name, value)
        length = headers.get("Content-Length", "0") if self.command == "HEAD" else str(len(body))
        self.send_header("Content-Length", length)
        self.end_headers()
        self.wfile.write(body)


@pytest.fixture
def between(locked: Any) -> Iterator[FaultyProxy]:
    server = FaultyProxy(locked.url)
    thread = threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True)
    thread.start()
    yield server
    server.shutdown()
    server.server_close()
    thread.join()


@pytest.mark.parametrize("trouble", [500, 507, CUT, "killed"], ids=["500s", "full", "cut off", "killed"])
def test_the_next_run_recovers_what_an_interrupted_one_did_not(
    trouble: int | str, locked: Any, between: FaultyProxy, program: ResticProgram, environment: dict[str, str]
) -> None:
    place = f"{BUCKET}/{uuid4().hex}"
    secret = Password(lambda: PASSWORD, "the tests")
    repository = ResticRepository(
        f"s3:{locked.url}/{place}", secret, program, environment, credentials=locked.administrator
    )
    repository.init()
    with repository.save("db/pg/x.sql", TAGS, datetime.now(UTC), stall_seconds=60) as stream:
        stream.write(b"data" * 9000)
        taken = stream.commit().snapshot_id
    time.sleep(1.1)  # the store's timestamps have a resolution of one second
    before = datetime.now(UTC)
    time.sleep(1.1)
    thief = locked.client(locked.administrator)
    for one in locked.root.list_objects_v2(Bucket=BUCKET, Prefix=place.partition("/")[2])["Contents"]:
        thief.delete_object(Bucket=BUCKET, Key=one["Key"])

    command = [sys.executable, "-m", "hasteward.cli.main", "recover", "--to", before.isoformat()]
    location = f"s3:http://127.0.0.1:{between.server_port}/{place}"
    own = {**os.environ, **environment, **locked.administrator, "RESTIC_PASSWORD": PASSWORD}
    own["HASTEWARD_BACKUPS_PATH"] = location
    # For the kill case, the server stays silent until the process is dead.
    between.trouble = CUT if isinstance(trouble, str) else trouble
    child = subprocess.Popen(command, env=own, stderr=subprocess.PIPE, text=True)
    assert between.reached.wait(60), child.communicate()
    if trouble == "killed":
        child.kill()
    _, said = child.communicate()
    between.trouble = 0

    assert child.returncode == (-9 if trouble == "killed" else 4 if trouble == CUT else 1), said
    done = subprocess.run(command, env=own, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    assert [one.id for one in repository.snapshots()] == [taken]
    assert len(repository.read_small(taken, "db/pg/x.sql")) == 36_000

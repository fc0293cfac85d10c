"""An S3 bucket on loopback that answers after a delay, with just what restic needs.

It is in memory and checks no signature, because a real server would take the cores from what is measured.
"""

from __future__ import annotations

import bisect
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qsl, urlsplit

PAGE = 1000
CREDENTIALS = {"AWS_ACCESS_KEY_ID": "bench", "AWS_SECRET_ACCESS_KEY": "of-the-bench"}


class Bucket(ThreadingHTTPServer):
    """Begins with the files of `folder`, and counts its `requests`."""

    request_queue_size = 256

    def __init__(self, folder: Path, delay: float) -> None:
        super().__init__(("127.0.0.1", 0), _Request)
        files = (path for path in folder.rglob("*") if path.is_file())
        self.objects = {str(file.relative_to(folder)): file.read_bytes() for file in files}
        self.delay, self.requests = delay, 0
        self.location = f"s3:http://127.0.0.1:{self.server_port}/bench"

    def page(self, prefix: str, after: str) -> bytes:
        """The answer to ListObjectsV2."""
        found = sorted(item for item in self.objects.copy().items() if item[0].startswith(prefix))
        rest = found[bisect.bisect(found, after, key=lambda item: item[0]) :]
        text = "".join(f"<Contents><Key>{k}</Key><Size>{len(v)}</Size></Contents>" for k, v in rest[:PAGE])
        if len(rest) > PAGE:
            text += "<IsTruncated>true</IsTruncated>"
            text += f"<NextContinuationToken>{rest[PAGE - 1][0]}</NextContinuationToken>"
        return f"<ListBucketResult>{text}</ListBucketResult>".encode()


class _Request(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Bucket

    def _serve(self) -> None:
        self.server.requests += 1
        time.sleep(self.server.delay)
        status, body = self._answer()
        self.send_response_only(status)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Last-Modified", self.date_time_string())
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    do_GET = do_HEAD = do_PUT = do_DELETE = _serve  # noqa: N815 (the names of http.server)

    def _answer(self) -> tuple[int, bytes]:
        url, objects = urlsplit(self.path), self.server.objects
        name, query = url.path.removeprefix("/bench/"), dict(parse_qsl(url.query))
        if "list-type" in query:
            return 200, self.server.page(query.get("prefix", ""), query.get("continuation-token", ""))
        if not name:
            return 200, b"<LocationConstraint/>"
        if self.command == "PUT":
            objects[name] = b"".join(self._chunks())
            return 200, b""
        if self.command == "DELETE":
            del objects[name]
            return 204, b""
        if name not in objects:
            return 404, b""
        first, _, last = self.headers.get("Range", "0-").removeprefix("bytes=").partition("-")
        return 200, objects[name][int(first) : int(last) + 1 if last else None]

    def _chunks(self) -> Iterator[bytes]:
        """Without TLS, an upload comes in signed chunks."""
        size = -1
        while size:
            size = int(self.rfile.readline().partition(b";")[0], 16)
            yield self.rfile.read(size)
            self.rfile.readline()

    def log_message(self, *_: object) -> None:
        pass


@contextmanager
def bucket(folder: Path, delay: float) -> Iterator[Bucket]:
    """Serve it; `delay` is in seconds."""
    with Bucket(folder, delay) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()

"""A restic REST backend over a local repository that can fail or hold requests."""

from __future__ import annotations

import json
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import urlsplit

Step = tuple[str, str, int]
#: Selects requests by the port of their client.
Sender = Callable[[int], bool]
_PIECE_BYTES = 64 * 1024


@dataclass
class Accident:
    """Fires at the last of `steps` (method, file type, count), each counted from the previous one.

    From then on such requests get status `code`; 0 holds them until `release`. With `sender`, only the
    requests that it selects count.
    """

    steps: list[Step]
    code: int = 0
    sender: Sender | None = None
    reached: threading.Event = field(default_factory=threading.Event)
    released: threading.Event = field(default_factory=threading.Event)
    count: int = 0

    def meets(self, method: str, kind: str, port: int) -> bool:
        """Count a request; returns whether the fault applies to it."""
        if self.released.is_set():
            return False
        step_method, step_kind, step_count = self.steps[0]
        if (method, kind) != (step_method, step_kind):
            return False
        if self.sender is not None and not self.sender(port):
            return False
        self.count += 1
        if self.count < step_count:
            return False
        if len(self.steps) > 1:
            self.steps = self.steps[1:]
            self.count = 0
            return False
        self.reached.set()
        return True


class Backend:
    """Serves `root`, a repository in restic's local layout, at `url`."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.accident: Accident | None = None
        #: files that exist but are answered with `unreadable_code`
        self.unreadable: frozenset[str] = frozenset()
        self.unreadable_code = 500
        #: seconds between two pieces of an answer
        self.pause = 0.0
        #: the credentials that requests presented
        self.shown: set[str] = set()
        self.lock = threading.Lock()
        backend = self

        class Handler(_Handler):
            store = backend

        self._server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self._server.daemon_threads = True
        self.url = f"rest:http://127.0.0.1:{self._server.server_address[1]}/"
        self._thread = threading.Thread(target=self._server.serve_forever, args=(0.05,), daemon=True)
        self._thread.start()

    def strike(self, *steps: Step, code: int = 0, sender: Sender | None = None) -> Accident:
        """Inject a fault, and return it. `Accident` explains the arguments."""
        self.accident = Accident(list(steps), code, sender)
        return self.accident

    def calm(self) -> None:
        """Remove the fault; held requests are released without a response."""
        if self.accident is not None:
            self.accident.released.set()
        self.accident = None

    def stop(self) -> None:
        self.calm()
        self._server.shutdown()
        self._server.server_close()
        self._thread.join()

    def place(self, kind: str, name: str) -> Path:
        """Return the path of a repository file."""
        if kind == "config":
            return self.root / "config"
        if kind == "data":
            return self.root / "data" / name[:2] / name
        return self.root / kind / name

    def names(self, kind: str) -> Iterator[Path]:
        """Yield the paths of the repository's files of this type."""
        pattern = "*/*" if kind == "data" else "*"
        return (path for path in (self.root / kind).glob(pattern) if path.is_file())


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    store: Backend

    def log_message(self, *_arguments: object) -> None:
        """Suppress request logging."""

    def _serve(self) -> None:
        parts = [part for part in urlsplit(self.path).path.split("/") if part]
        kind = parts[0] if parts else ""
        name = parts[1] if len(parts) > 1 else ""
        body = self.rfile.read(int(self.headers.get("Content-Length") or 0))
        if self.headers.get("Transfer-Encoding") == "chunked":
            body = self._read_chunked_body()
        with self.store.lock:
            self.store.shown.add(self.headers.get("Authorization", ""))
            accident = self.store.accident
            struck = accident is not None and accident.meets(self.command, kind, self.client_address[1])
        if accident is not None and struck and not accident.code:
            accident.released.wait()
            self.close_connection = True
            return
        if accident is not None and struck:
            self._answer(accident.code, b"an accident")
            return
        if name in self.store.unreadable:
            self._answer(self.store.unreadable_code, b"an unreadable file")
            return
        self._serve_file(kind, name, body)

    do_GET = do_HEAD = do_POST = do_DELETE = _serve  # noqa: N815 - the library's names

    def _read_chunked_body(self) -> bytes:
        body = b""
        while size := int(self.rfile.readline().strip() or b"0", 16):
            body += self.rfile.read(size)
            self.rfile.readline()
        self.rfile.readline()
        return body

    def _serve_file(self, kind: str, name: str, body: bytes) -> None:
        if kind != "config" and not name:
            listing = [{"name": path.name, "size": path.stat().st_size} for path in self.store.names(kind)]
            content_type = "application/vnd.x.restic.rest.v2"
            self._answer(200, json.dumps(listing).encode(), content_type=content_type)
            return
        file = self.store.place(kind, name)
        match self.command:
            case "POST":
                file.parent.mkdir(parents=True, exist_ok=True)
                partial = file.with_name(f"{file.name}.part")
                partial.write_bytes(body)
                partial.rename(file)
                self._answer(200, b"")
            case "DELETE":
                file.unlink(missing_ok=True)
                self._answer(200, b"")
            case _ if not file.exists():
                self._answer(404, b"")
            case _:
                self._send(file.read_bytes())

    def _send(self, data: bytes) -> None:
        byte_range = self.headers.get("Range", "")
        if not byte_range.startswith("bytes="):
            self._answer(200, data)
            return
        first, _, last = byte_range.removeprefix("bytes=").partition("-")
        end = int(last) + 1 if last else len(data)
        self._answer(206, data[int(first) : end])

    def _answer(self, code: int, body: bytes, *, content_type: str = "application/octet-stream") -> None:
        self.send_response(code)
        self.send_header("Content-Type", content_type)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        if self.command != "HEAD":
            for start in range(0, len(body), _PIECE_BYTES):
                if start:
                    time.sleep(self.store.pause)
                self.wfile.write(body[start : start + _PIECE_BYTES])

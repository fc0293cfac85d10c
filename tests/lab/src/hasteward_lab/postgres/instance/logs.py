"""JSON-lines logging to stdout, for the manager's messages and PostgreSQL's log."""

from __future__ import annotations

import csv
import datetime as dt
import json
import os
import sys
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import IO, Any

from .settings import LOGS

_LEFT = "log_time user_name database_name process_id connection_from session_id session_line_num command_tag"
_MIDDLE = (
    "session_start_time virtual_transaction_id transaction_id error_severity sql_state_code message detail"
)
_RIGHT = (
    "hint internal_query internal_query_pos context query query_pos location application_name backend_type"
)
COLUMNS = [*_LEFT.split(), *_MIDDLE.split(), *_RIGHT.split(), "leader_pid", "query_id"]

_lock = threading.Lock()
_pod = os.environ.get("POD_NAME", "")


def emit(logger: str, message: str, level: str = "info", **more: Any) -> None:
    """Write one JSON log line to stdout, with `more` as extra fields."""
    line = {"level": level, "ts": _now(), "logger": logger, "msg": message, "logging_pod": _pod, **more}
    text = json.dumps(line, separators=(",", ":")) + "\n"
    with _lock:
        sys.stdout.write(text)
        sys.stdout.flush()


def info(message: str, **more: Any) -> None:
    """Log at info level."""
    emit("instance-manager", message, **more)


def error(message: str, **more: Any) -> None:
    """Log at error level."""
    emit("instance-manager", message, "error", **more)


def _now() -> str:
    return dt.datetime.now(dt.UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")


def follow_raw(stream: IO[bytes], logger: str, **more: Any) -> threading.Thread:
    """Start and return a thread that logs each non-empty line of `stream` as a message."""

    def pump() -> None:
        for line in stream:
            text = line.decode(errors="replace").rstrip()
            if text:
                emit(logger, text, **more)

    thread = threading.Thread(target=pump, daemon=True)
    thread.start()
    return thread


def follow_collector() -> None:
    """Forward the output of PostgreSQL's logging collector to the pod's log.

    Call this before the server starts, because the named pipes need a reader.
    """
    LOGS.mkdir(exist_ok=True)
    plain = _open_fifo(LOGS / "postgres")
    follow_raw(plain, "postgres", source="/controller/log/postgres")
    rows = _open_fifo(LOGS / "postgres.csv")
    threading.Thread(target=_pump_records, args=(rows,), daemon=True).start()


def _open_fifo(path: Path) -> IO[bytes]:
    if not path.exists():
        os.mkfifo(path, 0o600)
    # Open read-write, so that the open never blocks and a server's exit causes no EOF.
    return os.fdopen(os.open(path, os.O_RDWR), "rb")


def _pump_records(stream: IO[bytes]) -> None:
    """Log each record of PostgreSQL's CSV log as JSON, without its empty columns."""

    def lines() -> Iterator[str]:
        while True:
            line = stream.readline()
            if not line:
                return
            yield line.decode(errors="replace")

    for row in csv.reader(lines()):
        record = {name: value for name, value in zip(COLUMNS, row, strict=False) if value}
        if record:
            # The severity is inside the record; the line's own level is always info.
            emit("postgres", "record", record=record)

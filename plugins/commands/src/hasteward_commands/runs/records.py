"""The records of runs: one file each, in the state folder.

The first line says what was started, and by whom. The others are those of ``--output jsonl``, so the last one
is the result. The process of a run holds a lock on its file; without a result and a lock, it was killed.

A run is cancelled by a second file, for which its own process watches. So no process id is ever signalled.
"""

from __future__ import annotations

import contextlib
import fcntl
import getpass
import json
import os
import re
import secrets
import subprocess
import sys
import threading
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from itertools import islice
from pathlib import Path
from typing import Any, BinaryIO, Literal

from hasteward.adapters.files import try_lock
from hasteward.app.output.document import Result, dumps
from hasteward.app.output.results import ErrorData
from hasteward.app.output.steps import stream_total
from hasteward.app.state import state_folder, unwritable
from hasteward.cli.catalog import installed
from hasteward.cli.session import RECORD_VARIABLE
from hasteward.domain.errors import DependencyError, ExitCode, InvalidInput, Refused
from hasteward.domain.suggestion import Suggestion

#: the number of records that are kept
KEPT = 1000
_CANCEL_SUFFIX = ".cancel"
_BLOCK_BYTES = 64 * 1024
#: by method, the runs of `backup` that save no dump
_BACKUP_TITLES = {"logs": "log backup", "native": "native backup"}


@dataclass(frozen=True, slots=True)
class RunRecord(Result):
    """A run on this machine. `exitCode` and `seconds` are null unless it is ``done`` or has ``failed``.

    `state` is ``running`` until it has ended. `stage` is more exact, if it is not empty: ``cancelling`` and
    ``cancelled``; for an object in Kubernetes ``pending`` or ``planning``, with what it `waitsFor`.
    For ``run``, `jobs` has the command of each job by its name, and `clusters` their clusters' full names.
    The command of a job that saves logs is ``logs``. `method` is that of ``--method``, if it was recorded.
    """

    id: str
    command: str
    engine: str
    namespace: str
    cluster: str
    asked_by: str
    begun: datetime
    state: Literal["running", "done", "failed", "killed"] = "running"
    exit_code: int | None = None
    seconds: float | None = None
    errors: tuple[ErrorData, ...] = ()
    jobs: dict[str, str] = field(default_factory=dict, hash=False)
    clusters: tuple[str, ...] = ()
    stage: str = ""
    waits_for: str = ""
    progress: RunProgress | None = None
    cancellable: bool = False
    cancelled_by: str = ""
    method: str = ""

    @property
    def title(self) -> str:
        """The run's command or jobs, such as ``restore`` or ``backup (job nightly), prune``."""
        jobs = []
        for name, verb in self.jobs.items():
            task = _BACKUP_TITLES.get(verb, verb)
            jobs.append(task if verb == name else f"{task} (job {name})")
        own = _BACKUP_TITLES.get(self.method, "backup") if self.command == "backup" else self.command
        return ", ".join(jobs) or own


def user() -> str:
    """Return the name of the user who started this process, or who called sudo."""
    try:
        return os.environ.get("SUDO_USER") or getpass.getuser()
    except KeyError, OSError:
        return f"uid {os.getuid()}"


class Runs:
    """The runs of this user on this machine."""

    def __init__(self) -> None:
        self._folder = state_folder("runs")

    def start(
        self,
        argv: Sequence[str],
        *,
        asked_by: str = "",
        about: tuple[str, str, str] = ("", "", ""),
        environment: Mapping[str, str] | None = None,
    ) -> RunRecord:
        """Start ``hasteward`` with these arguments in a process that outlives this one; return its record.

        The process writes its output into the record's file. `asked_by` names the user, and `about` the
        engine, namespace and cluster. Raises DependencyError if the record cannot be written.
        """
        command = installed().named_by(list(argv))
        record = RunRecord(secrets.token_hex(8), command, *about, asked_by or user(), datetime.now(UTC))
        if installed().is_observed(list(argv)) and not installed().plugins().is_off("runs"):
            # Only the observer of this plugin watches for a request to cancel.
            record = replace(record, cancellable=True)
        run_variables = {RECORD_VARIABLE: record.id, "HASTEWARD_OUTPUT": "jsonl"}
        with self.create(record) as file:
            # the lock belongs to the open file, so it passes to the child with its standard output
            child = subprocess.Popen(
                [sys.executable, "-P", "-m", "hasteward.cli.main", *argv],
                stdin=subprocess.DEVNULL,
                stdout=file,
                stderr=subprocess.DEVNULL,
                env={**(os.environ if environment is None else environment), **run_variables},
                start_new_session=True,
            )
        threading.Thread(target=child.wait, name=f"run {record.id}", daemon=True).start()
        return record

    def create(self, record: RunRecord) -> BinaryIO:
        """Create a record and return its open, locked file. The oldest records are removed to make room.

        The run counts as running until the file is closed.
        """
        if self._folder is None:
            raise DependencyError("there is no folder for the records of runs", hint="set HOME")
        path = self._folder / f"{record.begun.astimezone(UTC):%Y%m%dT%H%M%S.%f}-{record.id}.jsonl"
        try:
            self._folder.mkdir(mode=0o700, parents=True, exist_ok=True)
            for old in self._files()[KEPT - 1 :]:
                if old.name < path.name:
                    old.with_suffix(_CANCEL_SUFFIX).unlink(missing_ok=True)
                    old.unlink(missing_ok=True)
            with contextlib.ExitStack() as stack:
                flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_APPEND
                file = stack.enter_context(os.fdopen(os.open(path, flags, 0o600), "ab", buffering=0))
                fcntl.flock(file, fcntl.LOCK_EX)
                file.write(f"{dumps(record, lead={'type': 'run'})}\n".encode())
                stack.pop_all()
        except OSError as error:
            raise unwritable(self._folder, error) from error
        return file

    def cancel(self, run: str, *, asked_by: str = "") -> RunRecord:
        """Ask a run to stop as on Ctrl-C, by creating the file that its process watches for.

        This does not wait. A second request, or a request for a run that has ended, changes nothing. Raises
        Refused unless the run is `cancellable`.
        """
        record = self.get(run)
        cancel_file = self.cancel_file(run)
        if record.state != "running" or record.cancelled_by:
            return record
        if not record.cancellable:
            raise Refused(
                f"run {record.id} only stops with its process, as those of `serve --local` do",
                hint="stop that process, or its service",
                code="run.not_cancellable",
            )
        try:
            cancel_file.write_bytes((asked_by or user()).encode(errors="replace"))
        except OSError as error:
            if not cancel_file.exists():  # on a full disk, the empty file is enough
                raise unwritable(cancel_file.parent, error) from error
        return self.get(run)

    def cancel_file(self, run: str) -> Path:
        """Return the path of the file that asks the run to stop. Raises InvalidInput for an unknown run."""
        return self._file(run).with_suffix(_CANCEL_SUFFIX)

    def __contains__(self, run: str) -> bool:
        return bool(self._files(run))

    def list(self, last: int = 20) -> tuple[RunRecord, ...]:
        """Return up to `last` readable records, newest first."""
        return tuple(islice(filter(None, map(_read_record, self._files())), last))

    def get(self, run: str) -> RunRecord:
        """Return the record whose id begins with `run`, or raise InvalidInput."""
        if record := _read_record(self._file(run)):
            return record
        raise _unknown_run(f"the record of run {run} cannot be read")

    def read(self, run: str, offset: int = 0) -> tuple[tuple[dict[str, Any], ...], int]:
        """Return the run's complete lines from byte `offset` on, and the offset for the next call.

        Offset 0 starts behind the header line. This does not wait for more lines.
        """
        with contextlib.suppress(FileNotFoundError), self._file(run).open("rb") as file:
            file.seek(offset or len(file.readline()))
            start = file.tell()
            text = file.read()
            complete_lines = text[: text.rfind(b"\n") + 1]
            return tuple(_parse_lines(complete_lines)), start + len(complete_lines)
        return (), offset

    def _file(self, run: str) -> Path:
        """Return the only record file whose id begins with `run`, or raise InvalidInput."""
        paths = self._files(run) if re.fullmatch("[0-9a-f]+", run) else ()
        if not paths:
            raise _unknown_run(f"there is no run {run!r}")
        if len(paths) > 1:
            raise _unknown_run(f"the ids of several runs begin with {run}")
        return paths[0]

    def _files(self, run: str = "") -> Sequence[Path]:
        """Return the record files whose id begins with `run`, newest first."""
        with contextlib.suppress(OSError):
            return sorted(self._folder.glob(f"*-{run}*.jsonl"), reverse=True) if self._folder else ()
        return ()


def _unknown_run(text: str) -> InvalidInput:
    return InvalidInput(text, hint=Suggestion("get runs"), code="run.unknown")


def _parse_lines(text: bytes) -> Iterator[dict[str, Any]]:
    """Yield the JSON object of each line. Invalid lines are skipped: a full disk may have cut them."""
    for line in text.splitlines():
        with contextlib.suppress(ValueError, RecursionError):
            document = json.loads(line)
            if isinstance(document, dict):
                yield document


def _read_record(path: Path) -> RunRecord | None:
    """Read a record, and derive the run's state from the file's lock and last line.

    A run holds the lock while it lives, so without a lock and a result it was killed. Returns None if the
    file has just been created or removed, or is damaged.
    """
    with (
        contextlib.suppress(OSError, ValueError, KeyError, TypeError, RecursionError),
        path.open("rb") as file,
    ):
        header = json.loads(file.readline())
        # Test the lock before reading the last line. Otherwise a run that ends in between would seem killed.
        is_running = not try_lock(file, shared=True)
        last_line = next(_parse_lines(_last_line(file)), {})
        record = _parse_header(header)
        with contextlib.suppress(FileNotFoundError):
            name = path.with_suffix(_CANCEL_SUFFIX).read_text("utf-8", "replace")
            record = replace(record, cancelled_by=name or "unknown")
        if last_line.get("type") == "result":
            return _with_result(record, last_line)
        if is_running:
            return _with_progress(record, header, file)
        return replace(record, state="killed")
    return None


def _parse_header(header: Mapping[str, Any]) -> RunRecord:
    """Parse the first line of a record, which says what was started and by whom."""
    return RunRecord(
        id=str(header["id"]),
        command=str(header["command"]),
        engine=str(header["engine"]),
        namespace=str(header["namespace"]),
        cluster=str(header["cluster"]),
        asked_by=str(header["askedBy"]),
        begun=datetime.fromisoformat(header["begun"]),
        jobs=dict(header.get("jobs", {})),
        clusters=tuple(header.get("clusters", ())),
        method=str(header.get("method", "")),
    )


def _with_result(record: RunRecord, result: Mapping[str, Any]) -> RunRecord:
    """Complete the record of a finished run from its result line."""
    was_cancelled = record.cancelled_by and result["exitCode"] == ExitCode.INTERRUPTED
    errors = []
    for error in result["errors"]:
        fields = {name: error[name] for name in ErrorData.__slots__}
        errors.append(ErrorData(**fields))
    return replace(
        record,
        stage="cancelled" if was_cancelled else "",
        state="done" if result["success"] else "failed",
        exit_code=result["exitCode"],
        seconds=result["durationMs"] / 1000,
        errors=tuple(errors),
    )


def _with_progress(record: RunRecord, header: Mapping[str, Any], file: BinaryIO) -> RunRecord:
    """Complete the record of a running run: mark it as cancelling, or add its latest progress."""
    if record.cancelled_by:
        return replace(record, stage="cancelling")
    file_size = file.seek(0, os.SEEK_END)
    file.seek(max(0, file_size - _BLOCK_BYTES))
    progress = progress_in(list(_parse_lines(file.read())))
    return replace(record, progress=progress, cancellable=bool(header.get("cancellable")))


def _last_line(file: BinaryIO) -> bytes:
    """Return the file's last line, reading backwards in blocks so that a long record is not read in full."""
    position = file.seek(0, os.SEEK_END)
    tail = b""
    while position and b"\n" not in tail[:-1]:
        length = min(position, _BLOCK_BYTES)
        position = file.seek(position - length)
        tail = file.read(length) + tail
    return tail[:-1].rpartition(b"\n")[2]


@dataclass(frozen=True, slots=True)
class RunProgress(Result):
    """The bytes that the current `phase` has transferred.

    `percent` is the engine's own estimate if it reports one, else the share of the expected `about` bytes.
    Both are null if the total is unknown, as for a dump, or was exceeded.
    """

    phase: str
    done: int
    about: int | None
    percent: int | None


def progress_in(lines: Sequence[Mapping[str, Any]]) -> RunProgress | None:
    """Return the latest progress in a run's event lines, or None if its current phase has reported none.

    In a line, `done` and `about` are the transferred and the expected bytes. `share` is the engine's own
    estimate from 0 to 1, which is preferred.
    """
    for line in reversed(lines):
        if line.get("type") == "phase":
            break
        if line.get("type") == "progress":
            phase = line["phase"]
            done = line["done"]
            about = stream_total(phase, line["about"])
            if share := line.get("share"):
                return RunProgress(phase, done, None, int(100 * share))
            if about and done <= about:
                return RunProgress(phase, done, about, 100 * done // about)
            return RunProgress(phase, done, None, None)
    return None

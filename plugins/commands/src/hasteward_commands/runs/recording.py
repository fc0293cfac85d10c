"""Write the record of a run while it goes on, and stop the run if it is cancelled."""

from __future__ import annotations

import contextlib
import json
import os
import signal
import threading
from pathlib import Path
from typing import BinaryIO

from hasteward.cli.signals import can_stop
from hasteward.domain.errors import DependencyError, InvalidInput
from hasteward.domain.run import RunInfo, RunOutcome
from hasteward.hookspecs import ObserverHooks, hookimpl
from hasteward_commands.runs.records import RunRecord, Runs, user

#: monitoring runs this command every minute, which would push out all other records
_UNRECORDED_COMMAND = "triage"
_POLL_SECONDS = 0.2


class Recording(ObserverHooks):
    """Records one run. Where nothing can be written, as in a Kubernetes Job, there is no record."""

    whole_runs_only = True

    def __init__(self) -> None:
        self._file: BinaryIO | None = None
        self._ended = threading.Event()
        # Cancelling signals the main thread. A run in another thread shares its process with other runs, and
        # so cannot be cancelled.
        self._cancellable = threading.current_thread() is threading.main_thread() and can_stop()

    @hookimpl
    def before_run(self, run: RunInfo) -> None:
        """Begin the record, unless `Runs.start` has done so, and start watching for a request to cancel."""
        runs = Runs()
        if not run.dry_run and run.verb != _UNRECORDED_COMMAND and run.id not in runs:
            record = RunRecord(
                id=run.id,
                command=run.verb,
                engine=run.engine,
                namespace=run.namespace,
                cluster=run.cluster,
                asked_by=run.asked_by or user(),
                begun=run.started,
                jobs=dict(run.jobs),
                clusters=run.clusters,
                method=run.method,
                cancellable=self._cancellable,
            )
            with contextlib.suppress(DependencyError):
                self._file = runs.create(record)
        if self._cancellable:
            with contextlib.suppress(InvalidInput):  # the run has no record
                cancel_file = runs.cancel_file(run.id)
                threading.Thread(
                    target=self._watch_for_cancel, args=(cancel_file,), name="cancel", daemon=True
                ).start()

    def _watch_for_cancel(self, cancel_file: Path) -> None:
        """Stop the run with SIGTERM when `Runs.cancel` creates `cancel_file`. Return when the run ends."""
        while not os.access(cancel_file, os.F_OK):
            if self._ended.wait(_POLL_SECONDS):
                return
        # During a shutdown, a second signal would kill the process before it has cleaned up.
        if can_stop():
            signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGTERM)

    @hookimpl
    def event(self, run: RunInfo, line: str) -> None:
        """Append an event's JSON line to the run's record.

        Write errors are ignored here, so that a full disk causes only one warning, at the end of the run.
        """
        del run
        if self._file:
            with contextlib.suppress(OSError):
                self._file.write(f"{line}\n".encode())

    @hookimpl
    def run_finished(self, run: RunInfo, outcome: RunOutcome) -> None:
        """Append the result with an explanation of the failed parts, and close the record."""
        del run
        self._ended.set()
        if not self._file:
            return
        with self._file as file:
            self._file = None
            report = json.loads(outcome.report)
            report.pop("events", None)  # they are in the record already
            explanation: list[str] = []
            for part in outcome.parts:
                # An "explained" failure is left out, because other parts describe it in more detail.
                if part.error and not part.is_from_status and part.kind != "explained":
                    explanation += part.text
            line = json.dumps({"type": "result", **report, "explanation": explanation})
            file.write(f"{line}\n".encode())

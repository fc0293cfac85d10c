"""Write the record of a run while it goes on, and stop the run if it is cancelled."""

from __future__ import annotations

import contextlib
import json
import os
import signal
import threading
from dataclasses import replace
from pathlib import Path
from typing import BinaryIO

from hasteward.builtin.runs.records import RunRecord, Runs, user
from hasteward.cli.signals import can_stop
from hasteward.domain.errors import DependencyError, InvalidInput
from hasteward.domain.run import RunInfo, RunOutcome
from hasteward.hookspecs import ObserverSpec, hookimpl

#: monitoring calls it every minute, which would push out all other records
_UNRECORDED = "triage"
_LOOK_SECONDS = 0.2


class Recording(ObserverSpec):
    """Records one run. Where nothing can be written, as in a Kubernetes Job, there is no record."""

    whole_runs_only = True

    def __init__(self) -> None:
        self._file: BinaryIO | None = None
        self._ended = threading.Event()
        # a run in another thread shares its process with others
        self._cancellable = threading.current_thread() is threading.main_thread() and can_stop()

    @hookimpl
    def before_run(self, run: RunInfo) -> None:
        """Begin the record, unless `Runs.start` has done so."""
        runs = Runs()
        if not run.dry_run and run.verb != _UNRECORDED and run.id not in runs:
            about = run.engine, run.namespace, run.cluster
            record = RunRecord(run.id, run.verb, *about, run.asked_by or user(), run.started)
            record = replace(
                record, jobs=dict(run.jobs), clusters=run.clusters, cancellable=self._cancellable
            )
            with contextlib.suppress(DependencyError):
                self._file = runs.create(record)
        if self._cancellable:
            with contextlib.suppress(InvalidInput):  # it has no record
                request = runs.cancel_file(run.id)
                threading.Thread(target=self._stop_on, args=(request,), name="cancel", daemon=True).start()

    def _stop_on(self, request: Path) -> None:
        while not os.access(request, os.F_OK):
            if self._ended.wait(_LOOK_SECONDS):
                return
        if can_stop():
            signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGTERM)

    @hookimpl
    def event(self, run: RunInfo, line: str) -> None:
        """Append the event. On a full disk, the warning comes once, at the end."""
        del run
        if self._file:
            with contextlib.suppress(OSError):
                self._file.write(f"{line}\n".encode())

    @hookimpl
    def run_finished(self, run: RunInfo, outcome: RunOutcome) -> None:
        """Append the result, with what people read about the parts that failed."""
        del run
        self._ended.set()
        if self._file:
            with self._file as file:
                self._file = None
                result = {name: one for name, one in json.loads(outcome.report).items() if name != "events"}
                own_parts = (part for part in outcome.parts if not part.is_from_status)
                failed = (part for part in own_parts if part.error and part.kind != "explained")
                told = [line for part in failed for line in part.text]
                file.write(f"{json.dumps({'type': 'result', **result, 'explanation': told})}\n".encode())

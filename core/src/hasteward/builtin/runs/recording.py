"""Write the record of a run while it goes on."""

from __future__ import annotations

import contextlib
import json
from typing import BinaryIO

from hasteward.builtin.runs.records import RunRecord, Runs, user
from hasteward.domain.errors import DependencyError
from hasteward.domain.run import RunInfo, RunOutcome
from hasteward.hookspecs import ObserverSpec, hookimpl

#: monitoring calls it every minute, which would push out all other records
_UNRECORDED = "triage"


class Recording(ObserverSpec):
    """Records one run. Where nothing can be written, as in a Kubernetes Job, there is no record."""

    whole_runs_only = True

    def __init__(self) -> None:
        self._file: BinaryIO | None = None

    @hookimpl
    def before_run(self, run: RunInfo) -> None:
        """Begin the record, unless `Runs.start` has done so."""
        runs = Runs()
        if not run.dry_run and run.verb != _UNRECORDED and run.id not in runs:
            about = run.engine, run.namespace, run.cluster
            with contextlib.suppress(DependencyError):
                self._file = runs.create(
                    RunRecord(run.id, run.verb, *about, run.asked_by or user(), run.started)
                )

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
        if self._file:
            with self._file as file:
                self._file = None
                result = {name: one for name, one in json.loads(outcome.report).items() if name != "events"}
                failed = (part for part in outcome.parts if part.error and part.kind != "explained")
                told = [line for part in failed for line in part.text]
                file.write(f"{json.dumps({'type': 'result', **result, 'explanation': told})}\n".encode())

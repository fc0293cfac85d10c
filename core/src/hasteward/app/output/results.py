"""The parts that all JSON answers share. The result of each operation is defined in its module.

Scripts read this JSON, so fields are only ever added. The envelope contains the schema version.

Sizes are in bytes, times in RFC 3339 and UTC, durations in seconds unless the name has another unit. Field
names are printed in camelCase.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from hasteward.app.output.document import Result
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.units import some_of

SCHEMA_VERSION = "v1alpha1"


@dataclass(frozen=True, slots=True)
class WarningData(Result):
    """A problem that did not stop the run. `code` is stable."""

    code: str
    message: str


@dataclass(frozen=True, slots=True)
class ErrorData(Result):
    """Why the run failed. `code` and `category` are stable, `hint` says what to do."""

    code: str
    category: str
    message: str
    hint: str
    retryable: bool


@dataclass(frozen=True, slots=True)
class Envelope(Result):
    """The document of ``--output json``, and the last line of ``--output jsonl``.

    `success` is ``exitCode == 0``. `data` is null if there is no answer. If a part of the work has failed,
    there are both `errors` and `data`.
    """

    schema_version: str
    command: str
    run_id: str
    success: bool
    exit_code: int
    timestamp: datetime
    duration_ms: int
    warnings: tuple[WarningData, ...]
    errors: tuple[ErrorData, ...]
    data: Any


@dataclass(frozen=True, slots=True)
class Report(Envelope):
    """The run report: the envelope, and all events in order. Consecutive progress events are merged."""

    events: tuple[Any, ...]


@dataclass(frozen=True, slots=True)
class StepData(Result):
    """A step. `reversal` is ``read-only``, ``reversible`` or ``forward-only``."""

    text: str
    reversal: str


@dataclass(frozen=True, slots=True)
class LackData(Result):
    """Something that a restore does not bring back, although nobody excluded it.

    `kind` is ``rows``, ``gap``, ``torn``, ``rounded``, ``object`` or ``login``. `text` has the `name` and the
    `reason`. `remedy` is the command or the SQL that brings it back, if there is one.
    """

    kind: str
    name: str
    reason: str
    remedy: str
    text: str

    @property
    def with_remedy(self) -> str:
        """The text, and the remedy on the lines after it, as the status of a DatabaseRestore has them."""
        return f"{self.text}\n{self.remedy}".rstrip()


@dataclass(frozen=True, slots=True)
class PlanData(Result):
    """What the run was about to do. If `gives_up` is not empty, the plan needs ``--yes``.

    `token` is the value for ``--confirm``, which confirms this plan and no other. `verb` says what the run
    does to `gives_up`. `lacks` is what a restore will not bring back; it then exits with status 5.
    `subjects` is `gives_up` without details such as sizes. `by_file` rewords texts of `gives_up` and `notes`
    for files that were picked by name; "" leaves a text out.
    """

    title: str
    steps: tuple[StepData, ...]
    gives_up: tuple[str, ...]
    notes: tuple[str, ...]
    token: str = ""
    verb: str = "replaces"
    lacks: tuple[LackData, ...] = ()
    subjects: tuple[str, ...] = ()
    by_file: dict[str, str] = field(default_factory=dict, hash=False)

    def summarize(self) -> dict[str, Any]:
        """Return the plan as facts for a Job's termination message, which the operator reads."""
        lacks = {"lacks": [lack.with_remedy for lack in self.lacks]} if self.lacks else {}
        return lacks | {
            "token": self.token,
            "title": self.title,
            "steps": [step.text for step in self.steps],
            "replaces": self.gives_up,
            "subjects": some_of(self.subjects),
            "notes": self.notes,
        }


@dataclass(frozen=True, slots=True)
class ClusterData(Result):
    """The cluster of a run."""

    engine: str
    namespace: str
    name: str

    @classmethod
    def of(cls, cluster: ClusterRef) -> ClusterData:
        """Convert a cluster reference to its form in a JSON result."""
        return cls(cluster.engine, cluster.namespace, cluster.name)


@dataclass(frozen=True, slots=True)
class ServeData(Result):
    """The operator has no result."""

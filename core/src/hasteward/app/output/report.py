"""The JSON answer and the report of a run."""

from __future__ import annotations

import traceback
from collections.abc import Sequence
from datetime import datetime
from pathlib import PurePath
from typing import Any

from hasteward.app import traits
from hasteward.app.output.document import dumps
from hasteward.app.output.event_lines import Line
from hasteward.app.output.results import SCHEMA_VERSION, Envelope, ErrorData, Report, WarningData
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import (
    DependencyError,
    ExitCode,
    HastewardError,
    Interrupted,
    InvalidInput,
    PermissionDenied,
    Refused,
    RepositoryLocked,
    RepositoryMissing,
    RunFailed,
    Unproven,
    WrongPassword,
)
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.ports.optional import provides

#: the first class that matches determines the category
_CATEGORIES: tuple[tuple[type[HastewardError], str], ...] = (
    (InvalidInput, "validation"),
    (PermissionDenied, "permission"),
    (DependencyError, "dependency"),
    (RepositoryLocked, "transient"),
    (RepositoryMissing, "environment"),
    (WrongPassword, "environment"),
    (Refused, "safety"),
    (Unproven, "proof"),
    (Interrupted, "interrupted"),
)


def category(error: HastewardError) -> str:
    """Return the stable category of an error, for the JSON answer."""
    if error.code == "internal":
        return "internal"
    if error.exit_code == ExitCode.USAGE:
        return "user"
    for error_class, name in _CATEGORIES:
        if isinstance(error, error_class):
            return name
    return "failed"


def as_hasteward_error(error: Exception) -> HastewardError:
    """Convert any exception to an error with a code and an exit status."""
    if isinstance(error, HastewardError):
        return error
    if isinstance(error, ModuleNotFoundError) and error.name and not error.name.startswith("hasteward"):
        return DependencyError(
            f"this needs the Python library {error.name.partition('.')[0]}, which is not installed",
            hint="install hasteward and its plugins with their dependencies",
            code="library.missing",
        )
    text = " ".join(str(error).split())
    internal = HastewardError(
        f"internal error: {type(error).__name__}: {text}".rstrip(": "),
        hint=f"this is a bug{_raised_at(error)}; please report it, with this output",
        code="internal",
    )
    internal.__cause__ = error
    return internal


def _raised_at(error: Exception) -> str:
    """Return where an exception was raised, as the end of a sentence, so that no second run is needed."""
    frames = traceback.extract_tb(error.__traceback__)
    ours = [frame for frame in frames if "hasteward" in frame.filename] or frames
    if not ours:
        return ""
    return f" at {'/'.join(PurePath(ours[-1].filename).parts[-3:])}:{ours[-1].lineno}"


def locate_failure(error: HastewardError, *, step: str, cluster: ClusterRef | None) -> None:
    """Name the `step` and the `cluster` in the hint of an error that nobody foresaw. The step may be "".

    Such an error is a bug, or passes on the words of another program and has no advice. Outside of any step,
    the run was only looking at the cluster, which ``doctor`` does in more detail.
    """
    lacks_advice = isinstance(error, RunFailed) and not error.hint
    if step and (lacks_advice or error.code == "internal"):
        where = f" in {cluster}" if cluster and str(cluster) not in error.message + step else ""
        error.hint = Hint.of_lines([f"it failed at step {step}{where}", error.hint], "; ")
    elif lacks_advice and cluster:
        error.hint = Hint(
            "to check the connection, login and programs: ", Suggestion("doctor", cluster.flags)
        )


def error_data(error: HastewardError) -> ErrorData:
    """Convert an error to its form in the JSON answer."""
    return ErrorData(error.code, category(error), error.message, error.hint, error.retryable)


def errors_of(error: HastewardError | None, data: Any) -> tuple[ErrorData, ...]:
    """Return the error that has ended a run, or else the errors of the failed parts of its result."""
    if error:
        return (error_data(error),)
    return tuple(data.errors_within) if provides(data, traits.WithErrors) else ()


def envelope(
    *,
    command: str,
    run: str,
    exit_code: ExitCode,
    begun: datetime,
    duration_ms: int,
    warnings: Sequence[WarningData],
    error: HastewardError | None,
    data: Any,
) -> Envelope:
    """Build the envelope of a JSON answer."""
    return Envelope(
        schema_version=SCHEMA_VERSION,
        command=command,
        run_id=run,
        success=exit_code == ExitCode.OK,
        exit_code=int(exit_code),
        timestamp=begun,
        duration_ms=duration_ms,
        warnings=tuple(warnings),
        errors=errors_of(error, data),
        data=data,
    )


def report(answer: Envelope, lines: Sequence[Line]) -> str:
    """Return the run report as JSON text: the envelope, and every event."""
    fields = {name: getattr(answer, name) for name in Envelope.__slots__}
    return dumps(Report(**fields, events=tuple(lines)), indent=2) + "\n"

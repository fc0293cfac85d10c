"""In a Kubernetes Job: report how the run has ended, in the termination message and the exit status."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from hasteward.app.output.results import Envelope
    from hasteward.cli.render.console import Console
    from hasteward.domain.errors import HastewardError

#: names the file, which is the Job's terminationMessagePath
VARIABLE = "HASTEWARD_SUMMARY"
#: EX_TEMPFAIL of sysexits.h. A Job can tell only from the exit status whether a retry may help
RETRY_STATUS = 75
#: errors caused by another run; a retry can succeed once that run has ended
_BUSY = frozenset({"lease.held", "lease.lost", "lock.held"})


def is_kubernetes_job() -> bool:
    """Return whether this process is a Job that reports to the operator."""
    return bool(os.environ.get(VARIABLE))


def write_summary(answer: Envelope, console: Console, failure: HastewardError | None = None) -> int:
    """Write the termination message if this is a Kubernetes Job, and return the process's exit status.

    A Job can tell only from the exit status whether to retry. So there, a run that has no result, and an
    error that may go away (such as another run's lock), exits with status 75.
    """
    name = os.environ.get(VARIABLE)
    if not name:
        return answer.exit_code
    from hasteward.app.output.summary import summary_of, text_of

    try:
        with open(name, "w", encoding="utf-8") as file:  # noqa: PTH123 (a mounted file, so written in place)
            file.write(text_of(summary_of(answer, console.clean, failure)))
    except OSError as error:
        console.warning(f"no summary could be written to {name}: {error.strerror}")
    should_retry = answer.data is None and any(
        error.retryable or error.code in _BUSY for error in answer.errors
    )
    return RETRY_STATUS if should_retry else answer.exit_code

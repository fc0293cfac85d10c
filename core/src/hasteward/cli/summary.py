"""In a Kubernetes Job: report how the run has ended, in the termination message and the exit status."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from hasteward.app.results import Envelope
    from hasteward.cli.render.console import Console

#: names the file, which is the Job's terminationMessagePath
VARIABLE = "HASTEWARD_SUMMARY"
#: EX_TEMPFAIL of sysexits.h. A Job can tell only from the exit status whether a retry may help
AGAIN = 75
#: errors caused by another run; a retry can succeed once that run has ended
_BUSY = frozenset({"lease.held", "lease.lost", "lock.held"})


def summarized(made: Envelope, console: Console) -> int:
    """Write the summary if the variable is set. Returns the exit status for the process."""
    name = os.environ.get(VARIABLE)
    if not name:
        return made.exit_code
    from hasteward.app.summary import summary_of, text_of

    try:
        with open(name, "w", encoding="utf-8") as file:  # noqa: PTH123 (a mounted file, so written in place)
            file.write(text_of(summary_of(made, console.clean)))
    except OSError as error:
        console.warning(f"no summary could be written to {name}: {error.strerror}")
    again = made.data is None and any(one.retryable or one.code in _BUSY for one in made.errors)
    return AGAIN if again else made.exit_code

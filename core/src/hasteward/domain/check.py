"""The checks of ``hasteward doctor``: is everything in place that later runs will need?"""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum
from typing import Self

from hasteward.domain.errors import HastewardError, ProgramMissing
from hasteward.domain.report import Diagnosis, Severity


class CheckStatus(StrEnum):
    """The result of a check. Only `PROBLEM` changes the exit status of ``doctor``."""

    OK = "ok"
    #: most runs will work, but not all
    WARNING = "warning"
    #: something that is needed is missing
    PROBLEM = "problem"
    #: the check could not be made
    SKIPPED = "skipped"


#: The former name of `CheckStatus`.
Verdict = CheckStatus


@dataclass(frozen=True, slots=True)
class Check:
    """The result of one check of ``doctor``.

    `id` is stable (``programs``), `what` describes the finding, and `remedy` is the next command or an
    instruction.
    """

    id: str
    what: str
    verdict: CheckStatus = CheckStatus.OK
    remedy: str = ""

    @classmethod
    def diagnosed(cls, name: str, found: Diagnosis) -> Self:
        """Turn a diagnosis of triage into a check: a problem if it is critical, otherwise a warning."""
        verdict = CheckStatus.PROBLEM if found.severity is Severity.CRITICAL else CheckStatus.WARNING
        return cls(name, "; ".join((found.summary, *found.evidence)), verdict, found.remedy)

    @classmethod
    def failed(cls, name: str, error: HastewardError) -> Self:
        """Return the result of a check that raised `error`: skipped if that may pass, else a problem."""
        may_pass = error.retryable and not isinstance(error, ProgramMissing)
        verdict = CheckStatus.SKIPPED if may_pass else CheckStatus.PROBLEM
        return cls(name, error.message, verdict, error.hint)

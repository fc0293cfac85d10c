"""Check that the programs which a later run needs are installed."""

from __future__ import annotations

from hasteward.domain.check import Check, CheckStatus
from hasteward.domain.errors import HastewardError, ProgramMissing
from hasteward.ports.context import EngineContext
from hasteward.ports.host import HostRef, Place
from hasteward.ports.reading import short
from hasteward_kit.processes.questions import capture

#: prints each argument if none of its alternatives is installed
_MISSING = r"""set -f; IFS='|'
for w in "$@"; do
  f=
  for p in $w; do command -v "$p" >/dev/null 2>&1 && f=$p; done
  [ -n "$f" ] || printf '%s\n' "$w"
done
exit 0
"""


def check_programs(context: EngineContext, place: Place, *wanted: str) -> Check:
    """Check that the `wanted` programs are installed in `place`. ``gunzip|gzip`` accepts either of the
    two.
    """
    try:
        answer = capture(short(context), place, ["sh", "-c", _MISSING, "sh", *wanted])
    except HastewardError as error:
        if isinstance(error, ProgramMissing):
            return Check.failed("programs", error)
        return Check(
            "programs", f"{place} could not be checked for programs: {error.message}", CheckStatus.SKIPPED
        )
    missing = answer.stdout.decode("utf-8", "replace").split()
    if answer.exit_status != 0:
        reason = " ".join(answer.stderr.split()) or f"exit status {answer.exit_status}"
        return Check("programs", f"{place} could not be checked for programs: {reason}", CheckStatus.SKIPPED)
    if missing:
        what = f"{place} lacks {', '.join(_alternatives(program) for program in missing)}"
        remedy = (
            "install what is missing there"
            if isinstance(place, HostRef)
            else "use an image that contains them"
        )
        return Check("programs", what, CheckStatus.PROBLEM, remedy)
    return Check("programs", f"{place} has {', '.join(_alternatives(program) for program in wanted)}")


def _alternatives(word: str) -> str:
    """Format ``gunzip|gzip`` as ``gunzip or gzip``."""
    return " or ".join(word.split("|"))

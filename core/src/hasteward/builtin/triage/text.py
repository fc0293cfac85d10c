"""The text output of `triage`."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import TYPE_CHECKING

from hasteward.cli.human import dry_run
from hasteward.cli.paint import Paint
from hasteward.cli.render.hints import indented_hint
from hasteward.cli.render.units import table
from hasteward.domain.report import Authority, Health, Severity

if TYPE_CHECKING:
    from hasteward.builtin.triage.request import DiagnosisData, MemberData, TriageData

_WORST_FIRST = (Severity.CRITICAL, Severity.WARNING, Severity.INFO)


_VERDICTS = {
    Authority.LEADER_NOT_PRIMARY: "the latest data is not on the primary",
    Authority.DIVERGED: "the members have diverged (split-brain)",
    Authority.MAJORITY_LOST: "a majority is lost for good",
    Authority.UNDETERMINABLE: "cannot tell which member has the latest data",
}


def triage(data: TriageData, paint: Paint) -> Iterable[str]:
    """The verdict with its reason, the members, and the diagnoses."""
    name = f"{data.cluster.namespace}/{data.cluster.name}"
    verdict = paint.good("healthy") if data.healthy else paint.bad("not healthy")
    grave = next((found.summary for found in data.diagnoses if found.severity == Severity.CRITICAL), "")
    verdict += f": {grave};" if grave else ":"
    yield f"{paint.bold(name)} ({data.cluster.engine}): {verdict} {_latest(data)}"
    yield f"  because {data.authority_reason}"
    if data.recovery:
        yield f"  {'; '.join((data.recovery, *data.recovery_hint.splitlines()))}"
    if data.members:
        yield ""
        rows = [row for member in data.members for row in _member(member, paint)]
        yield from table(("MEMBER", "ROLE", "HEALTH", "EVIDENCE"), rows)
    shown = {member.member: _texts(member) for member in data.members}
    for found in sorted(data.diagnoses, key=lambda one: _WORST_FIRST.index(Severity(one.severity))):
        yield ""
        yield from _diagnosis(found, paint, shown.get(found.member, ()))
    if data.plan is not None:
        yield ""
        yield from dry_run(data.plan, paint)


def _latest(data: TriageData) -> str:
    """Who has the latest data. If a primary has it, its replicas are not named."""
    authority = Authority(data.authority)
    if authority is not Authority.PROVABLE:
        return _VERDICTS[authority]
    named = [one for one in data.primaries if one in data.newest] or data.newest
    has = "has" if len(named) == 1 else "have"
    return (
        f"{', '.join(named)} {has} the latest data" if named else "the member with the latest data is known"
    )


def _health(value: str, paint: Paint) -> str:
    if value == Health.HEALTHY:
        return paint.good(value)
    return paint.bad(value) if value == Health.DOWN else paint.warn(value)


def _texts(member: MemberData) -> list[str]:
    return [*member.evidence, *(f"not known: {text}" for text in member.missing)]


def _member(member: MemberData, paint: Paint) -> list[tuple[str, str, str, str]]:
    first, *rest = _texts(member) or [""]
    rows = [(member.member, member.role, _health(member.health, paint), first)]
    return [*rows, *(("", "", "", text) for text in rest)]


def _diagnosis(found: DiagnosisData, paint: Paint, shown: Collection[str]) -> Iterable[str]:
    """A diagnosis. Evidence that the table has already `shown` for the member is not repeated."""
    marks = {Severity.INFO: paint.dim, Severity.WARNING: paint.warn, Severity.CRITICAL: paint.bad}
    about = f" {found.member}:" if found.member else ""
    yield f"{marks[Severity(found.severity)](found.severity)}{about} {found.summary} [{found.id}]"
    yield from (f"  - {text}" for text in found.evidence if text not in shown)
    for command in found.remedy.splitlines():
        yield from indented_hint(command)

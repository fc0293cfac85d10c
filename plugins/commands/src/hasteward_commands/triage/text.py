"""The text output of `triage`: one screen in an outage, otherwise the full report."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from hasteward.cli.common_text import dry_run
from hasteward.cli.paint import Paint
from hasteward.cli.render.hints import indented_hint
from hasteward.cli.render.units import table
from hasteward.domain.report import Authority, Health, Severity
from hasteward_commands.triage.merging import (
    fill_template,
    first_named,
    joint_name,
    merge_clauses,
    merge_findings,
    merge_sentences,
    template_of,
)
from hasteward_commands.triage.urgency import finding_to_act_on, is_outage, only_displays, worst_first

if TYPE_CHECKING:
    from hasteward_commands.triage.request import DiagnosisData, MemberData, TriageData

#: in an outage, the table shows this many of a member's facts; engines list the state and the position first
_FACTS_IN_OUTAGE = 2
#: an opening parenthesis and its clauses, up to the last clause
_EARLIER_CLAUSES = re.compile(r"\((?:[^()]|\([^()]*\))*; ")
_AUTHORITY_PROBLEMS = {
    Authority.LEADER_NOT_PRIMARY: "the latest data is not on the primary",
    Authority.DIVERGED: "the members have diverged (split-brain)",
    Authority.MAJORITY_LOST: "a majority is lost for good",
    Authority.UNDETERMINABLE: "cannot tell which member has the latest data",
}


def triage(data: TriageData, paint: Paint, *, verbose: bool = False) -> Iterable[str]:
    """Yield the report: one screen in an outage, otherwise or with `verbose` the full report."""
    if is_outage(data) and data.diagnoses and not verbose:
        yield from _outage_report(data, paint)
    else:
        yield from _full_report(data, paint)
    if data.plan is not None:
        yield ""
        yield from dry_run(data.plan, paint)


def _full_report(data: TriageData, paint: Paint) -> Iterable[str]:
    """Yield all evidence and all findings. A remedy appears only below the first finding that it fixes."""
    findings = worst_first(data)
    headline = _title(data, paint)
    if findings and not data.healthy and findings[0].severity != Severity.INFO:
        headline += f" {findings[0].summary};"
    yield f"{headline} {_latest_data_phrase(data)}"
    yield f"  because {merge_clauses(data.authority_reason, _member_names(data))}"
    if data.recovery:
        yield f"  {'; '.join((data.recovery, *data.recovery_hint.splitlines()))}"
    if data.members:
        yield ""
        yield from _table(data.members, paint)
    printed: set[str] = set()
    for finding in merge_findings(_without_repetition(data, finding, data.members) for finding in findings):
        yield ""
        yield _finding_line(finding, paint)
        yield from _evidence_lines(finding)
        if not printed.issuperset(finding.remedy.splitlines()):
            yield from indented_hint(finding.remedy)
        printed.update(finding.remedy.splitlines())


def _outage_report(data: TriageData, paint: Paint) -> Iterable[str]:
    """Yield one screen: what is wrong, which member has the latest data, and at the end what to do."""
    findings = worst_first(data)
    worst = findings[0]
    to_act_on = finding_to_act_on(data)
    headline, *others = merge_findings(replace(finding, evidence=(), remedy="") for finding in findings)
    reason = _short_reason(data)
    members = [_with_main_facts(member, reason) for member in data.members]

    yield f"{_title(data, paint)} {_summary(headline)}"
    yield from _evidence_lines(_without_repetition(data, worst, members))
    if data.recovering != headline.summary:
        yield f"  {paint.bold(data.recovering or _latest_data_phrase(data))}"
    if reason not in headline.summary and not data.recovering:
        yield f"  because {merge_clauses(reason, _member_names(data))}"
    yield ""
    yield from _table(_merge_members(members), paint)
    yield ""
    for finding in others:
        yield _finding_line(finding, paint)
    yield paint.dim("triage --verbose shows all evidence, and the commands for every finding.")
    if to_act_on is not worst and worst.remedy and not only_displays(worst):
        # This remedy may keep an operator from destroying data while a person thinks about the choices.
        yield ""
        yield f"First, for [{worst.id}]:"
        yield from indented_hint(worst.remedy)
    if to_act_on.remedy:
        yield ""
        if to_act_on is not worst:
            yield f"For [{to_act_on.id}]:"
            yield from _evidence_lines(_without_repetition(data, to_act_on, data.members))
        yield from indented_hint(to_act_on.remedy)


def _title(data: TriageData, paint: Paint) -> str:
    name = f"{data.cluster.namespace}/{data.cluster.name}"
    health = paint.good("healthy") if data.healthy else paint.bad("not healthy")
    return f"{paint.bold(name)} ({data.cluster.engine}): {health}:"


def _member_names(data: TriageData) -> list[str]:
    return [member.member for member in data.members]


def _short_reason(data: TriageData) -> str:
    """Shorten "pg-1 could not be read (its pod ...; its files ...)" to the last thing that was tried."""
    if data.authority == Authority.UNDETERMINABLE:
        return _EARLIER_CLAUSES.sub("(", data.authority_reason)
    return data.authority_reason


def _latest_data_phrase(data: TriageData) -> str:
    """Return the phrase that says which members have the latest data, or what is wrong.

    If a primary has the latest data, the replicas that have it too are not named.
    """
    authority = Authority(data.authority)
    if authority is not Authority.PROVABLE:
        return _AUTHORITY_PROBLEMS[authority]
    names = [primary for primary in data.primaries if primary in data.newest] or data.newest
    if not names and len(data.members) == 1 and not data.healthy:
        (member,) = data.members
        return f"{member.member} is {member.health.replace('_', ' ')}"
    if not names:
        return "the member with the latest data is known"
    verb = "has" if len(names) == 1 else "have"
    return f"{', '.join(names)} {verb} the latest data"


def _health(value: str, paint: Paint) -> str:
    if value == Health.HEALTHY:
        return paint.good(value)
    return paint.bad(value) if value == Health.DOWN else paint.warn(value)


def _with_main_facts(member: MemberData, reason: str) -> MemberData:
    """Shorten a member's evidence for the one-screen report of an outage.

    What remains is its first facts, the fact about data that only this member has, and the first thing that
    is not known. The last two are left out if `reason`, which is printed above the table, says them already.
    """
    facts = list(member.evidence[:_FACTS_IN_OUTAGE])
    if member.branch is not None and member.branch.text not in reason:
        facts += [text for text in member.evidence[_FACTS_IN_OUTAGE:] if member.branch.text in text]
    missing = [text for text in member.missing if text not in reason]
    return replace(member, evidence=tuple(facts), missing=tuple(missing[:1]))


def _merge_members(members: Iterable[MemberData]) -> list[MemberData]:
    """Merge the members whose rows in the table would differ only in the name."""
    groups: dict[tuple[str, ...], list[MemberData]] = {}
    for member in members:
        templates = [template_of(text, member.member) for text in _evidence_cells(member)]
        groups.setdefault((member.role, member.health, *templates), []).append(member)
    merged = []
    for (_, _, *templates), group in groups.items():
        names = [member.member for member in group]
        cells = tuple(fill_template(template, names) for template in templates)
        merged.append(replace(group[0], member=joint_name(names), evidence=cells, missing=()))
    return merged


def _evidence_cells(member: MemberData) -> list[str]:
    """Return the member's lines in the EVIDENCE column: its facts, then what is not known."""
    missing = [text.removeprefix(f"{member.member}: ") for text in member.missing]
    return [*member.evidence, *(f"not known: {text}" for text in missing)]


def _table(members: Iterable[MemberData], paint: Paint) -> list[str]:
    """Format the table of members. Each further piece of evidence gets a row of its own."""
    rows = []
    for member in members:
        first, *rest = _evidence_cells(member) or [""]
        rows.append((member.member, member.role, _health(member.health, paint), first))
        rows += [("", "", "", text) for text in rest]
    return table(("MEMBER", "ROLE", "HEALTH", "EVIDENCE"), rows)


def _without_repetition(
    data: TriageData, finding: DiagnosisData, members: Sequence[MemberData]
) -> DiagnosisData:
    """Return the finding without evidence that the report shows elsewhere.

    Elsewhere means in the finding's summary, in the explanation of who has the latest data, or in the table
    of `members`.
    """
    shown = {finding.summary}
    for member in members:
        if finding.member in {member.member, ""}:
            shown.update(member.evidence, member.missing, _evidence_cells(member))
    evidence = []
    for text in finding.evidence:
        fact = text.removeprefix("unknown: ")
        if fact not in shown and fact not in data.authority_reason:
            evidence.append(text)
    return replace(finding, evidence=tuple(merge_sentences(evidence, _member_names(data))))


def _summary(finding: DiagnosisData) -> str:
    """Return the finding's summary and id, prefixed with its member unless the summary names it."""
    if finding.member and not first_named(finding.summary, [finding.member]):
        return f"{finding.member}: {finding.summary} [{finding.id}]"
    return f"{finding.summary} [{finding.id}]"


def _finding_line(finding: DiagnosisData, paint: Paint) -> str:
    colours = {Severity.INFO: paint.dim, Severity.WARNING: paint.warn, Severity.CRITICAL: paint.bad}
    return f"{colours[Severity(finding.severity)](finding.severity)} {_summary(finding)}"


def _evidence_lines(finding: DiagnosisData) -> list[str]:
    return [f"  - {text}" for text in finding.evidence]

"""Merge sentences and findings that differ only in the member's name, so that triage says them once."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from hasteward_commands.triage.request import DiagnosisData

#: stands for the member's name in a template
_MEMBER = "\0"


def joint_name(members: Sequence[str]) -> str:
    """Name several members as a shell does, ``db-{0,1,2}``, so that they fit where one name stood."""
    members = list(dict.fromkeys(members))
    if len(members) == 1:
        return members[0]
    prefix = members[0].rstrip("0123456789")
    if not all(member.startswith(prefix) for member in members):
        prefix = ""
    endings = ",".join(member.removeprefix(prefix) for member in members)
    return f"{prefix}{{{endings}}}"


def template_of(text: str, member: str) -> str:
    """Return the text with a placeholder for the member's name. `db-1` does not match in `db-10`.

    Texts with the same template say the same about different members, and can be merged.
    """
    if not member:
        return text
    return re.sub(rf"(?<!\w){re.escape(member)}(?!\w)", _MEMBER, text)


def fill_template(template: str, members: Sequence[str]) -> str:
    """Put the members' joint name into a template."""
    return template.replace(_MEMBER, joint_name(members))


def first_named(text: str, members: Iterable[str]) -> str:
    """Return the member that the text names first, or "" if it names no member."""
    positions = {}
    for member in members:
        position = template_of(text, member).find(_MEMBER)
        if position >= 0:
            positions[position] = member
    return positions[min(positions)] if positions else ""


def merge_sentences(sentences: Iterable[str], members: Sequence[str]) -> list[str]:
    """Merge the sentences that say the same about different members."""
    subjects: dict[str, list[str]] = {}
    for sentence in sentences:
        member = first_named(sentence, members)
        subjects.setdefault(template_of(sentence, member), []).append(member)
    return [fill_template(template, names) for template, names in subjects.items()]


def clauses_of(text: str) -> list[str]:
    """Split a text at its semicolons, to shorten it. A semicolon in parentheses ends no clause."""
    clauses: list[str] = []
    for part in text.split("; "):
        if clauses and clauses[-1].count("(") > clauses[-1].count(")"):
            clauses[-1] += f"; {part}"
        else:
            clauses.append(part)
    return clauses


def merge_clauses(text: str, members: Sequence[str]) -> str:
    """Shorten a text by merging the clauses that say the same about different members.

    "db-0 is down; db-1 is down" becomes "db-{0,1} is down".
    """
    clauses: list[str] = []
    for part in clauses_of(text):
        # A part that names no member ("it may have ...") is about the member before it.
        if clauses and not first_named(part, members):
            clauses[-1] += f"; {part}"
        else:
            clauses.append(part)
    return "; ".join(merge_sentences(clauses, members))


def merge_findings(findings: Iterable[DiagnosisData]) -> list[DiagnosisData]:
    """Merge the findings that have the same remedy, and otherwise differ only in the member's name."""
    members: dict[DiagnosisData, list[str]] = {}
    for finding in findings:
        template = replace(
            finding,
            member=template_of(finding.member, finding.member),
            summary=template_of(finding.summary, finding.member),
            evidence=tuple(template_of(text, finding.member) for text in finding.evidence),
        )
        members.setdefault(template, []).append(finding.member)
    return [
        replace(
            template,
            member=fill_template(template.member, names),
            summary=fill_template(template.summary, names),
            evidence=tuple(fill_template(text, names) for text in template.evidence),
        )
        for template, names in members.items()
    ]

"""Tells the grants that the server has dropped with a routine from those that a person has revoked.

A routine that is missing comes back with the grants of the backup. Any other missing grant stays revoked.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from hasteward_sql.mysql.collect.accounts import own_grants
from hasteward_sql.mysql.collect.catalog import INCOMPLETE
from hasteward_sql.mysql.collect.history import Survey
from hasteward_sql.mysql.collect.marks import FAILED
from hasteward_sql.mysql.dump.definitions import Title, titles_in
from hasteward_sql.mysql.facts.account_rights import Grant


@dataclass(frozen=True, slots=True)
class MissingGrants:
    """The grants of a snapshot that existing accounts lack."""

    #: by schema of the snapshot, the grants that come back with their routines
    returning: Mapping[str, list[str]]
    #: by account, the grants that stay missing
    revoked: Mapping[str, list[str]]


def sort_missing_grants(
    lacking: Mapping[str, Sequence[str]], survey: Survey, live_names: Mapping[str, str]
) -> MissingGrants:
    """Sort the grants that each account is `lacking`. `live_names` has each restored schema's live name."""
    half_swapped = {kept.live for kept in survey.kept if kept.half and not kept.table}
    returning: dict[str, list[str]] = {}
    revoked: dict[str, list[str]] = {}
    for account, lines in lacking.items():
        own_lines = own_grants(account, lines)
        for line in lines:
            grant = Grant.of(line)
            live = live_names.get(grant.schema) if grant and grant.routine_kind else None
            if grant and live and _is_dropped(grant, survey, live):
                if line in own_lines:  # An inherited grant returns to the role that has it.
                    returning.setdefault(grant.schema, []).append(line)
            elif live not in half_swapped:  # That swap has recorded its grants, and is completed first.
                revoked.setdefault(account, []).append(line)
    return MissingGrants(returning, revoked)


def _is_dropped(grant: Grant, survey: Survey, live: str) -> bool:
    """Return whether the routine of `grant` was dropped from the schema `live` in a way that revokes."""
    if live not in survey.schemas:
        # DROP DATABASE leaves the grants, but an undo or a failed restore drops each routine first.
        emptied = (kept for kept in survey.kept if kept.undo or FAILED in survey.marks.get(kept.name, {}))
        return any(kept.live == live for kept in emptied)
    present = {(kind.upper(), name.casefold()) for kind, name in _routines_of(survey, live)}
    return (grant.routine_kind.removesuffix(" BODY"), grant.item.casefold()) not in present


def _routines_of(survey: Survey, live: str) -> set[Title]:
    """Return the routines of the schema `live`, as they were before any unfinished run."""
    schema = survey.schemas[live]
    for kept in survey.kept:
        if kept.live == live and kept.half and kept.name and not kept.table:
            return titles_in(survey.marks[kept.name].get("programs", b""))
    return set() if schema.loading or INCOMPLETE in schema.tables else set(schema.routines)

"""Tells the grants that the server has dropped with a routine from those that a person has revoked.

A routine that is missing comes back with the grants of the backup. Any other missing grant stays revoked.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from hasteward_sql.mysql.collect.accounts import own_grants
from hasteward_sql.mysql.collect.catalog import INCOMPLETE
from hasteward_sql.mysql.collect.history import Survey
from hasteward_sql.mysql.collect.marks import mark_text
from hasteward_sql.mysql.dump.definitions import Title, titles_in
from hasteward_sql.mysql.facts.account_rights import Grant
from hasteward_sql.mysql.restore.programs.routine_grants import ROUTINE_GRANTS


class _Right(NamedTuple):
    """One privilege of one account on one routine."""

    privilege: str
    kind: str
    routine: str
    grantee: str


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
        return _rights_of(grant) <= _rights_set_aside(survey, live)
    present = {(kind.upper(), name.casefold()) for kind, name in _routines_of(survey, live)}
    return (grant.routine_kind.removesuffix(" BODY"), grant.item.casefold()) not in present


def _rights_set_aside(survey: Survey, live: str) -> set[_Right]:
    """Return the rights on routines that an undo or failed restores have dropped with the schema `live`.

    Rights from before a later restore or undo do not count, because a person may have revoked them since.
    """
    since = max((kept.job for kept in survey.kept if kept.live == live), default="")
    rights: set[_Right] = set()
    for rows in survey.marks.values():
        if "vacate" in rows and mark_text(rows, "live") == live and mark_text(rows, "job") >= since:
            for grant in filter(None, map(Grant.of, json.loads(rows.get(ROUTINE_GRANTS, b"[]")))):
                rights |= _rights_of(grant)
    return rights


def _rights_of(grant: Grant) -> set[_Right]:
    """Split a grant into its privileges, spelled alike whether the server or a marker table has it."""
    grantee = grant.grantee.replace("`", "")
    return {_Right(name, grant.routine_kind, grant.item.casefold(), grantee) for name in grant.privileges}


def _routines_of(survey: Survey, live: str) -> set[Title]:
    """Return the routines of the schema `live`, as they were before any unfinished run."""
    schema = survey.schemas[live]
    for kept in survey.kept:
        if kept.live == live and kept.half and kept.name and not kept.table:
            return titles_in(survey.marks[kept.name].get("programs", b""))
    return set() if schema.loading or INCOMPLETE in schema.tables else set(schema.routines)

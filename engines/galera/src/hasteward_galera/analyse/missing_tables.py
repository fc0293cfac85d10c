"""Finds stopped members that have lost the files of tables, although they still have a position. Pure.

A cluster that is started from such a member would lack these tables, and a state transfer would delete them
on the members that still have them.
"""

from __future__ import annotations

from collections.abc import Mapping

from hasteward import Known, Reading, Unread, counted
from hasteward_galera.analyse.standing import DataKind, MemberContents
from hasteward_galera.evidence import Evidence, MemberEvidence


def without_incomplete(
    evidence: Evidence, holdings: Mapping[str, Reading[MemberContents]]
) -> dict[str, Reading[MemberContents]]:
    """Return the members' data, with that of incomplete members as Unread: their positions prove nothing.

    A table that is known to be missing on every member with data does not count. A discarded tablespace
    looks like that.
    """
    with_data = [member for member in evidence.members if not _has_no_data(holdings[member.name])]
    checked = dict(holdings)
    for member in with_data:
        lost: set[str] = set()
        for other in with_data:
            lost |= _missing_tables(member) - _missing_tables(other)
        data = holdings[member.name]
        if lost and isinstance(data, Known) and data.value.position is not None:
            tables = f"{counted(len(lost), 'table')}, such as {min(lost)}"
            checked[member.name] = Unread(f"it is at {data.value.position}, but lacks the files of {tables}")
    return checked


def _has_no_data(data: Reading[MemberContents]) -> bool:
    return isinstance(data, Known) and data.value.kind in {DataKind.EMPTY, DataKind.UNFINISHED}


def _missing_tables(member: MemberEvidence) -> frozenset[str]:
    return member.recovered.value.missing_tables if isinstance(member.recovered, Known) else frozenset()

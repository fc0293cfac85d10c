"""Removes the traces of an interrupted restore from the dump of the database that it left incomplete.

The database is dumped as it would be after its mark is discarded. The server is not changed: the mark and the
loading role are only removed from the data that is read from it.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from hasteward_sql.postgresql.collect.catalog import ServerGlobals
from hasteward_sql.postgresql.facts.encoding import encoded
from hasteward_sql.postgresql.facts.marks import RestoreRecord, loading_mark, marked_loading
from hasteward_sql.postgresql.facts.quoting import identifier
from hasteward_sql.postgresql.names import LOAD_ROLE_PREFIX

_LOAD_ROLE = re.compile(rf'"{LOAD_ROLE_PREFIX}\w+"'.encode())


def mark_of(row: Mapping[str, Any]) -> str | None:
    """Return the mark of a database that a restore has not finished loading; None for other databases."""
    return loading_mark(row["datname"], row["comment"], row["owner"])


def unmarked(row: Mapping[str, Any], record: RestoreRecord, server_globals: ServerGlobals) -> dict[str, Any]:
    """Return the pg_database `row` of a half-restored database as if its restore had finished.

    During a load, a database belongs to a temporary role, is closed to others, has a mark as its comment, and
    may have TimescaleDB's restore mode on. A backup must not preserve any of that. The server's `record` of
    restores has the intended owner and public access. The new key "incomplete" flags the row.
    """
    access = record.access_to(mark_of(row), server_globals.superuser)
    # The owner must be a role that the dump creates, which the temporary role is not.
    dumped_roles = {role["rolname"] for role in server_globals.roles}
    candidates = (row["owner"], access.owner, server_globals.superuser)
    owner = next(role for role in candidates if role in dumped_roles)
    grants = [_replace_role(grant, old=row["owner"], new=owner) for grant in row["grants"] or ()]
    if access.public:
        public = {"grantor": owner, "grantee": None, "grantable": False}
        grants += [{**public, "privilege": privilege} for privilege in ("CONNECT", "TEMPORARY")]
    settings = []
    for setting in row["settings"]:
        config = [entry for entry in setting["config"] if entry != "timescaledb.restoring=on"]
        settings.append({**setting, "config": config})
    return {
        **row,
        "incomplete": True,
        "owner": owner,
        "grants": grants,
        "comment": None if marked_loading(row["comment"]) else row["comment"],
        "datconnlimit": row["datconnlimit"] or -1,  # the load's limit of 0 becomes "no limit"
        "settings": settings,
    }


def _replace_role(grant: Mapping[str, Any], *, old: str, new: str) -> dict[str, Any]:
    replaced = {side: new for side in ("grantor", "grantee") if grant[side] == old}
    return {**grant, **replaced}


def without_load_role(section: bytes, row: Mapping[str, Any]) -> bytes:
    """Return the SQL for a database's owners and privileges, with its owner in place of a loading role.

    Only a database that an interrupted restore left "incomplete" names such a temporary role. The role is not
    dumped, so a later restore could not give it any object.
    """
    if "incomplete" not in row:
        return section
    return _LOAD_ROLE.sub(lambda _: encoded(identifier(row["owner"])), section)

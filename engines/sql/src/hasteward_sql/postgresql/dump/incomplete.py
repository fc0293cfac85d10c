"""A database that a restore has left incomplete is dumped as it would be after its mark is discarded.

The server is not changed for that: the mark and the loading role are taken out of what it says.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from hasteward_sql.postgresql.collect.catalog import Globals
from hasteward_sql.postgresql.facts.encoding import encoded
from hasteward_sql.postgresql.facts.marks import Record, loading_mark, marked_loading
from hasteward_sql.postgresql.facts.quoting import identifier
from hasteward_sql.postgresql.names import LOAD_ROLE_PREFIX

_LOAD_ROLE = re.compile(rf'"{LOAD_ROLE_PREFIX}\w+"'.encode())


def mark_of(row: Mapping[str, Any]) -> str | None:
    """The mark of a database, if it is incomplete."""
    return loading_mark(row["datname"], row["comment"], row["owner"])


def unmarked(row: Mapping[str, Any], record: Record, found: Globals) -> dict[str, Any]:
    """The `row` of such a database for the manifest."""
    access = record.access_to(mark_of(row), found.superuser)
    roles = {role["rolname"] for role in found.roles}
    owner = next(role for role in (row["owner"], access.owner, found.superuser) if role in roles)
    grants = [
        {**grant, **{side: owner for side in ("grantor", "grantee") if grant[side] == row["owner"]}}
        for grant in row["grants"] or ()
    ]
    if access.public:
        public = {"grantor": owner, "grantee": None, "grantable": False}
        grants += [{**public, "privilege": privilege} for privilege in ("CONNECT", "TEMPORARY")]
    return {
        **row,
        "incomplete": True,
        "owner": owner,
        "grants": grants,
        "comment": None if marked_loading(row["comment"]) else row["comment"],
        "datconnlimit": row["datconnlimit"] or -1,
        "settings": [
            {
                **setting,
                "config": [entry for entry in setting["config"] if entry != "timescaledb.restoring=on"],
            }
            for setting in row["settings"]
        ],
    }


def without_load(section: bytes, row: Mapping[str, Any]) -> bytes:
    """The section ``rights`` of a database, without traces of a load if it is `unmarked`."""
    if "incomplete" not in row:
        return section
    return _LOAD_ROLE.sub(lambda _: encoded(identifier(row["owner"])), section)

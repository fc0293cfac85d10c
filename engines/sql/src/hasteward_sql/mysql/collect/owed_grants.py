# ruff: noqa: S608 - every name and value goes through quoting.py
"""What restored accounts have not got yet. Without this list, a later restore would take it for revoked."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field

from hasteward import EngineContext
from hasteward_sql.mysql.collect.catalog import RECORD, Schema, read_rows
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.facts.quoting import literal, qualified, use

_TABLE = "owed_grants"
_PART = "grants"


@dataclass(frozen=True, slots=True)
class OwedGrants:
    """Statements by account. They hold no password."""

    #: grants on single objects of schemas that are not restored yet, which the server would reject
    waiting: Mapping[str, list[str]] = field(default_factory=dict)
    #: what unlocks a confined account and gives it all its rights, for ``--original-is-gone``
    withheld: Mapping[str, list[str]] = field(default_factory=dict)

    def of(self, name: str) -> list[str]:
        """Return all that the account `name` is owed."""
        return [*self.waiting.get(name, ()), *self.withheld.get(name, ())]


def read_owed(context: EngineContext, server: Server, schemas: Mapping[str, Schema]) -> OwedGrants:
    """Read the list from a server that has these `schemas`."""
    if RECORD not in schemas or _TABLE not in schemas[RECORD].tables:
        return OwedGrants()
    stored = json.loads(read_rows(context, server, RECORD, _TABLE).get(_PART, b"{}"))
    return OwedGrants(stored.get("waiting", {}), stored.get("withheld", {}))


def store_owed(context: EngineContext, server: Server, owed: OwedGrants) -> None:
    """Replace the list, which lies beside the record of runs."""
    table = qualified(RECORD, _TABLE)
    statements = [f"DROP TABLE IF EXISTS {table}"]
    if owed != OwedGrants():
        statements = [
            f"CREATE TABLE IF NOT EXISTS {table} (part VARCHAR(32) PRIMARY KEY, body LONGBLOB) ENGINE=InnoDB",
            f"REPLACE INTO {table} VALUES ({literal(_PART)}, {literal(json.dumps(asdict(owed)).encode())})",
        ]
    server.run(context, use(RECORD), *statements, what="recording what the accounts are owed")

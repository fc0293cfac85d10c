"""The part of a script that creates the missing large objects of the rows which it puts back."""

# ruff: noqa: S608 - every name and value is quoted

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from hasteward import RestoreSource
from hasteward_sql.postgresql.facts.manifest import catalog_of
from hasteward_sql.postgresql.facts.rights import Action
from hasteward_sql.postgresql.facts.table.large_objects import pieces, rights_of
from hasteward_sql.postgresql.stored import read_section

_STAGE = """
-- The large objects of these rows. Those that exist stay as they are.
CREATE TEMPORARY TABLE hasteward_pieces (id oid, start bigint, data text) ON COMMIT DROP;
CREATE TEMPORARY TABLE hasteward_rights (id oid, owner name, privilege text) ON COMMIT DROP;
"""
#: `used` are the values of the rows that the user has left in the file. Each owner creates its objects,
#: because ALTER ... OWNER TO would hold a lock for every one.
_CREATE = """DO $objects$
DECLARE
    missing record;
    created oid[] := ARRAY[]::oid[];
    own_role text := current_setting('role');
BEGIN
    FOR missing IN SELECT id, max(rolname::text) AS owner, array_remove(array_agg(privilege), NULL) AS grants
        FROM (SELECT DISTINCT id FROM pg_temp.hasteward_pieces) AS saved
        LEFT JOIN pg_temp.hasteward_rights USING (id)
        LEFT JOIN pg_roles ON rolname = owner AND pg_has_role(pg_roles.oid, 'USAGE')
        WHERE id::text IN (SELECT unnest(regexp_split_to_array(value, '[^0-9]+'))
            FROM ({used}) AS used (value))
            AND NOT EXISTS (SELECT FROM pg_largeobject_metadata WHERE oid = id) GROUP BY id
    LOOP
        PERFORM set_config('role', coalesce(missing.owner, own_role), true);
        created := created || lo_create(missing.id);
        FOR place IN 1 .. cardinality(missing.grants) LOOP
            BEGIN EXECUTE missing.grants[place]; EXCEPTION WHEN undefined_object THEN NULL; END;
        END LOOP;
        PERFORM set_config('role', own_role, true);
    END LOOP;
    PERFORM count(lo_put(id, start, decode(data, 'hex'))) FROM pg_temp.hasteward_pieces
        WHERE id IN (SELECT unnest(created));
END $objects$;
"""


class References(NamedTuple):
    """The `numbers` in a column of the rows to put back, and the query for that column's `staged` values."""

    numbers: set[int]
    staged: str


def creation(
    snapshot: RestoreSource, database: str, references: Sequence[References], quoted: Callable[[str], str]
) -> Iterator[str]:
    """Yield SQL that creates those objects of the `snapshot` that are missing and have `references`."""
    numbers = set[int]().union(*(column.numbers for column in references))
    counts = catalog_of(snapshot.manifest)["databases"][database].get("counts") or {}
    if not numbers or counts.get("large_objects") == 0:
        return
    yield _STAGE
    dump = read_section(snapshot, f"database:{database}")
    for number, offset, data in pieces(dump, numbers):
        yield f"INSERT INTO pg_temp.hasteward_pieces VALUES ({number}, {offset}, '{data.decode()}');\n"
    rights = read_section(snapshot, f"rights:{database}")
    for number, right in rights_of(rights, numbers):
        is_owner = right.action is Action.OWN
        values = f"{quoted(right.roles[0])}, NULL" if is_owner else f"NULL, {quoted(right.sql.strip())}"
        yield f"INSERT INTO pg_temp.hasteward_rights VALUES ({number}, {values});\n"
    yield _CREATE.format(used=" UNION ALL ".join(column.staged for column in references))

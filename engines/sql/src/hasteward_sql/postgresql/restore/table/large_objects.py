"""Brings back the large objects that the rows of a restored table refer to.

No live object is changed or removed, because other rows may use it, as do those that an undo puts back.
An object that is gone gets its number again. If that number has other content by now, the object gets a new
number, and so do the restored rows.

The objects wait in a staging schema, and are created in the transaction that makes the rows live.
"""

# ruff: noqa: S608 - every name and value is quoted

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace

from hasteward import EngineContext, Lack, LackKind, RestoreSource, Reversal, Step, counted
from hasteward_sql.postgresql.collect.client import Login, query
from hasteward_sql.postgresql.facts.encoding import encoded
from hasteward_sql.postgresql.facts.excluded_rows import LARGE_OBJECTS, shown
from hasteward_sql.postgresql.facts.manifest import catalog_of
from hasteward_sql.postgresql.facts.quoting import identifier, literal
from hasteward_sql.postgresql.facts.rights import Action
from hasteward_sql.postgresql.facts.statements import END_OF_ROWS, Chunks
from hasteward_sql.postgresql.facts.table.definition import TableDefinition
from hasteward_sql.postgresql.facts.table.large_objects import (
    BLOCK_BYTES,
    ContentDigest,
    pieces,
    read_references,
    referring_columns,
    rights_of,
    with_numbers,
)
from hasteward_sql.postgresql.names import NEW_PREFIX
from hasteward_sql.postgresql.stored import read_section

#: For each of the given objects that exists, whether it has this digest. What we may not read has not.
_COMPARE = f"""
SELECT coalesce(json_object_agg(id, CASE WHEN pg_has_role(lomowner, 'USAGE') OR EXISTS (SELECT
   FROM aclexplode(lomacl) WHERE privilege_type = 'SELECT' AND (grantee = 0 OR pg_has_role(grantee, 'USAGE')))
  THEN digest = (SELECT encode(sha256(string_agg(sha256(lo_get(m.oid, n * {BLOCK_BYTES}, {BLOCK_BYTES})), ''
   ORDER BY n)), 'hex') FROM generate_series(0, size::bigint / {BLOCK_BYTES}) n) ELSE false END), '{{{{}}}}')
FROM (VALUES {{}}) v(id, size, digest) JOIN pg_largeobject_metadata m ON m.oid = id::oid
"""
#: Numbers from the top, which the server will not give out meanwhile, and which fit a signed integer.
_FREE_NUMBERS = """
SELECT to_json(array(SELECT 2147483647 - n FROM generate_series(0, {count} + (SELECT count(*)
  FROM pg_largeobject_metadata)) n WHERE NOT EXISTS (SELECT FROM pg_largeobject_metadata
  WHERE oid = (2147483647 - n)::oid) ORDER BY n LIMIT {count}))
"""
_ROLES = "SELECT json_object_agg(rolname, pg_has_role(oid, 'USAGE')) FROM pg_roles"
#: The tables are unlogged, because their rows would stop the subscribers of a publication of all tables.
_STAGE = """
CREATE SCHEMA {schema};
CREATE UNLOGGED TABLE {schema}.objects (id oid, is_missing bool, owner name, grants text);
CREATE UNLOGGED TABLE {schema}.pieces (id oid, start bigint, data bytea);
"""
#: Each owner creates its objects, because ALTER ... OWNER TO would hold a lock for every one.
_CREATE = """
DECLARE staged record;
BEGIN
  IF (SELECT count(*) FROM {schema}.objects) <> {count}
    OR (SELECT coalesce(sum(length(data)), 0) FROM {schema}.pieces) <> {size} THEN
    RAISE data_corrupted USING MESSAGE = 'the loaded large objects are incomplete, as after a crash';
  END IF;
  UPDATE {schema}.objects SET is_missing = true
    WHERE NOT EXISTS (SELECT FROM pg_largeobject_metadata WHERE oid = id);
  FOR staged IN SELECT * FROM {schema}.objects WHERE is_missing LOOP
    PERFORM set_config('role', staged.owner, true);
    PERFORM lo_create(staged.id);
    EXECUTE staged.grants;
    PERFORM set_config('role', 'none', true);
  END LOOP;
  PERFORM count(lo_put(id, start, data)) FROM {schema}.pieces JOIN {schema}.objects USING (id)
    WHERE is_missing;
END
"""
#: One query compares at most this many blocks.
_BATCH_BLOCKS = 2000
_BATCH_SECONDS = 300


@dataclass(frozen=True, slots=True)
class LargeObjects:
    """The large objects of a restored table, by their numbers in the backup.

    All are loaded, also those that exist now: the application may remove one before the table is locked.
    """

    sizes: Mapping[int, int] = field(default_factory=dict)
    #: those that the live database lacks
    missing: Collection[int] = ()
    #: the new numbers of those whose number has other content in the live database
    new_numbers: Mapping[int, int] = field(default_factory=dict)
    owners: Mapping[int, str] = field(default_factory=dict)
    #: the SQL for each object's privileges
    grants: Mapping[int, str] = field(default_factory=dict)
    lacks: tuple[Lack, ...] = ()

    @property
    def size(self) -> int:
        """The bytes of all objects."""
        return sum(self.sizes.values())

    def steps(self) -> list[Step]:
        """Return the plan's steps for the objects that are created."""
        texts = []
        if self.missing:
            texts.append(
                f"create {counted(len(self.missing), 'missing large object')} that the rows refer to"
            )
        if self.new_numbers:
            changed = counted(len(self.new_numbers), "large object")
            texts.append(
                f"give {changed} a new number in the restored rows, because the live content differs"
            )
        return [Step(text, Reversal.REVERSIBLE) for text in texts]

    def renumbered(self, dump: Chunks, table: TableDefinition) -> Chunks:
        """Return `dump` with the new numbers in the rows of `table`."""
        return with_numbers(dump, table, self.new_numbers) if self.new_numbers else dump

    def staging_script(self, dump: Chunks, job: str) -> Iterator[bytes]:
        """Yield the SQL that loads the objects from `dump` into a schema. It runs none of the dump's SQL."""
        schema = _schema(job)
        yield encoded(_STAGE.format(schema=schema))
        yield encoded(f"COPY {schema}.objects FROM stdin (FORMAT csv);\n")
        for number in self.sizes:
            is_missing = number in self.missing or number in self.new_numbers
            # CSV quotes a value as SQL quotes a name.
            texts = map(identifier, (self.owners[number], self.grants.get(number, ";")))
            yield encoded(f"{self.new_numbers.get(number, number)},{is_missing},{','.join(texts)}\n")
        yield END_OF_ROWS + encoded(f"COPY {schema}.pieces FROM stdin (FORMAT csv);\n")
        for number, offset, data in pieces(dump, self.sizes):
            yield b"%d,%d,\\x%s\n" % (self.new_numbers.get(number, number), offset, data)
        yield END_OF_ROWS

    def creation_script(self, job: str) -> str:
        """Return the SQL that creates the loaded objects which are missing, and drops their schema."""
        if not self.sizes:
            return ""
        schema = _schema(job)
        body = _CREATE.format(schema=schema, count=len(self.sizes), size=self.size)
        return f"DO {literal(body)};\nDROP TABLE {schema}.objects, {schema}.pieces;\nDROP SCHEMA {schema};\n"


def _schema(job: str) -> str:
    """Return the staging schema. It is named like those of a dropped table, so the same cleanup finds it."""
    return identifier(f"{NEW_PREFIX}{job}_lo")


def plan_large_objects(
    context: EngineContext,
    login: Login,
    source: RestoreSource,
    database: str,
    table: TableDefinition,
    *,
    table_owner: str,
    keep_owners: bool,
) -> LargeObjects:
    """Compare the large objects of the dumped `table` with those in the live `database`.

    With `keep_owners`, an object gets its former owner if the login can act as that, and else `table_owner`.
    """
    entry = catalog_of(source.manifest)["databases"][database]
    is_excluded = any(rows.endswith(LARGE_OBJECTS[1]) for rows in source.manifest.selected.exclude_table_data)
    is_unread = LARGE_OBJECTS in map(tuple, entry.get("emptied", ())) and not is_excluded
    has_none = (entry["counts"] or {}).get("large_objects") == 0 and not is_unread
    if has_none or not referring_columns(table):
        return LargeObjects()
    dump = read_section(source, f"database:{database}")
    references = read_references(dump, table)
    if is_unread:
        return LargeObjects(lacks=_unread_lacks(context, login, database, references))
    contents = {number: content for number, content in references.items() if content}
    is_same = _compare(context, login, database, contents)
    changed = sorted(number for number, same in is_same.items() if not same)
    new_numbers = _new_numbers(context, login, database, changed, in_use=references)

    acts_as = query(context, login, _ROLES, database=database)
    owners = dict.fromkeys(contents, table_owner)
    grants: dict[int, str] = defaultdict(str)
    rights = read_section(source, f"rights:{database}")
    for number, right in rights_of(rights, contents):
        role = right.roles[0]
        if right.action is Action.OWN and keep_owners and acts_as.get(role):
            owners[number] = role
        elif right.action is Action.GRANT and (not role or role in acts_as):
            now = f"LARGE OBJECT {new_numbers.get(number, number)}"
            grants[number] += replace(right, target=now).sql.removesuffix("\n")
    sizes = {number: content.size for number, content in contents.items()}
    return LargeObjects(sizes, contents.keys() - is_same.keys(), new_numbers, owners, grants)


def _unread_lacks(
    context: EngineContext, login: Login, database: str, numbers: Collection[int]
) -> tuple[Lack, ...]:
    """Return a lack if some of these objects, which the backup could not read, are gone from `database`."""
    gone = set(numbers) - _compare(context, login, database, dict.fromkeys(numbers, ContentDigest())).keys()
    reason = f"the rows refer to {counted(len(gone), 'large object')} that this backup could not read"
    return (Lack(LackKind.ROWS, f"{database}.{shown(LARGE_OBJECTS)}", reason),) if gone else ()


def _compare(
    context: EngineContext, login: Login, database: str, contents: Mapping[int, ContentDigest]
) -> dict[int, bool]:
    """Return, for each of the objects in `contents` that exists in `database`, whether it is the same."""
    batches = defaultdict(list)
    blocks = 0
    for number, content in contents.items():
        batches[blocks // _BATCH_BLOCKS].append(f"({number}, {content.size}, '{content.hexdigest()}')")
        blocks += content.size // BLOCK_BYTES + 1
    is_same: dict[int, bool] = {}
    for rows in batches.values():
        sql = _COMPARE.format(", ".join(rows))
        answer = query(context, login, sql, database=database, seconds=_BATCH_SECONDS)
        is_same |= {int(number): same for number, same in answer.items()}
    return is_same


def _new_numbers(
    context: EngineContext, login: Login, database: str, changed: Collection[int], *, in_use: Collection[int]
) -> dict[int, int]:
    """Return a number for each of the `changed` objects that is free in `database`, and not `in_use`."""
    if not changed:
        return {}
    free = query(context, login, _FREE_NUMBERS.format(count=len(changed) + len(in_use)), database=database)
    return dict(zip(changed, (number for number in free if number not in in_use), strict=False))

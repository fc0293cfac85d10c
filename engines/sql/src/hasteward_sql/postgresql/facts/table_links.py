"""What links a table to others: foreign keys, and its place as a partition. Pure.

A link acts on live tables, so it is made in the transaction in which the table goes live.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum

from hasteward_sql.postgresql.facts.encoding import printable
from hasteward_sql.postgresql.facts.quoting import identifier, literal
from hasteward_sql.postgresql.facts.table_names import DOTTED, STRING, WORD, Name, unquote

#: Errors that say that a statement does not fit the database as it is now. A lock or a full disk is none.
_MISFIT = (
    "syntax_error_or_access_rule_violation OR integrity_constraint_violation OR data_exception"
    " OR invalid_schema_name OR feature_not_supported"
)
_ALTER = rf"ALTER TABLE (?:ONLY )?(?P<table>{DOTTED})\s+"
_COLUMNS = rf"\({WORD}(?:,? {WORD})*\)"
#: nothing but names and keywords
_FOREIGN_KEY = re.compile(
    rf"{_ALTER}ADD CONSTRAINT (?P<key>{WORD}) FOREIGN KEY (?P<columns>{_COLUMNS})"
    rf" REFERENCES (?P<other>{DOTTED})(?P<referred>{_COLUMNS})(?:{_COLUMNS}|[A-Z ])*;\n"
)
_ATTACH = re.compile(rf"{_ALTER}ATTACH PARTITION (?P<other>{DOTTED}) .*", re.DOTALL)
_COMMENT = re.compile(rf"COMMENT ON CONSTRAINT ({WORD}) ON ({DOTTED}) IS E?{STRING};\n")
#: Checking rows can call the functions of a table, which a superuser must not run. After SET ROLE they could
#: switch back; the refresh of a materialized view runs as its owner, and forbids that.
_AS_OWNER = """
CREATE SCHEMA {schema};
CREATE FUNCTION {schema}.link() RETURNS bigint LANGUAGE plpgsql AS {body};
GRANT EXECUTE ON FUNCTION {schema}.link() TO PUBLIC;
CREATE MATERIALIZED VIEW {schema}.linked AS SELECT {schema}.link() WITH NO DATA;
EXECUTE (SELECT 'ALTER TABLE {schema}.linked OWNER TO ' || relowner::regrole FROM pg_class WHERE oid = {oid});
REFRESH MATERIALIZED VIEW {schema}.linked;
DROP MATERIALIZED VIEW {schema}.linked; DROP FUNCTION {schema}.link(); DROP SCHEMA {schema};
"""
#: what is set for the sessions of the table's owner, then the places where functions usually are
_WIDEN_PATH = """
PERFORM set_config('search_path', concat_ws(', ', 'pg_catalog', nullif(current_setting('search_path'), ''),
  (SELECT nullif(substring(setting, '=(.*)'), '') FROM pg_db_role_setting, unnest(setconfig) setting
    WHERE starts_with(setting, 'search_path=') AND setrole IN (0, c.relowner)
      AND setdatabase IN (0, (SELECT d.oid FROM pg_database d WHERE datname = current_database()))
    ORDER BY setrole = 0, setdatabase = 0 LIMIT 1),
  c.relnamespace::regnamespace, 'public',
  (SELECT string_agg(DISTINCT extnamespace::regnamespace::text, ', ') FROM pg_extension)), true)
FROM pg_class c WHERE c.oid = {oid};
"""
#: forced row security would hide rows from the owner's check
_MAKE = """
DECLARE t regclass; forced regclass[] := array(SELECT oid FROM pg_class WHERE
  (oid IN ({table}, {other}) OR oid IN (SELECT relid FROM pg_partition_tree({table})))
  AND relforcerowsecurity AND pg_has_role(relowner, 'USAGE'));
BEGIN
  IF {state} <> 'missing' THEN RETURN; END IF;
  FOREACH t IN ARRAY forced LOOP EXECUTE format('ALTER TABLE %s NO FORCE ROW LEVEL SECURITY', t); END LOOP;
  {attempts}
  FOREACH t IN ARRAY forced LOOP EXECUTE format('ALTER TABLE %s FORCE ROW LEVEL SECURITY', t); END LOOP;
END
"""


class LinkState(StrEnum):
    """What a database has of a link."""

    MADE = "made"
    NOT_VALID = "not valid"
    MISSING = "missing"
    NO_TABLE = "no table"


def attempt(statements: str, otherwise: str = "") -> str:
    """A block of PL/pgSQL that runs `otherwise` if the statements do not fit."""
    return f"BEGIN {statements} EXCEPTION WHEN {_MISFIT} THEN {otherwise} END;"


def execute(statement: str) -> str:
    """Any statement as one of PL/pgSQL."""
    return f"EXECUTE {literal(statement)};"


def with_application_path(oid: str, code: str) -> str:
    """Return PL/pgSQL that runs `code` with the search path that the functions of table `oid` may rely on.

    Even planning a query reads the functions in a table's indexes. Other roles may create objects on that
    path, so `code` must qualify its own functions and operators.
    """
    return f"{_WIDEN_PATH.format(oid=oid)}{code} SET LOCAL search_path = pg_catalog;"


def as_owner(scratch: str, table: Name, code: str) -> str:
    """Return PL/pgSQL that runs `code` as the owner of `table`. `scratch` is as in `Link.make`."""
    if not scratch:
        return code
    body = literal(f"BEGIN {code} RETURN 0; END")
    return _AS_OWNER.format(schema=identifier(scratch), body=body, oid=table.oid)


@dataclass(frozen=True, slots=True)
class Link:
    """The foreign `key` of `table` into `other`. Without a key, `other` is a partition of `table`."""

    table: Name
    other: Name
    key: str
    statement: str
    comment: str = ""

    def __str__(self) -> str:
        if self.key:
            return f"foreign key {printable(self.key)} of {self.table}"
        return f"{self.other} as a partition of {self.table}"

    @property
    def state(self) -> str:
        """An expression for its `LinkState`."""
        both = f"({self.table.oid}, {self.other.oid})"
        found = f"'made' FROM pg_inherits WHERE (inhparent, inhrelid) = {both}"
        if self.key:
            found = (
                f"CASE WHEN convalidated OR {self._unchecked} THEN 'made' ELSE 'not valid' END"
                f" FROM pg_constraint WHERE (conrelid, confrelid) = {both} AND conname = {literal(self.key)}"
            )
        return f"coalesce((SELECT {found}), (SELECT 'missing' WHERE {both} IS NOT NULL), 'no table')"

    @property
    def _unchecked(self) -> bool:
        return self.statement.endswith((" NOT VALID;\n", " NOT ENFORCED;\n"))

    @property
    def _validate(self) -> str:
        return f"ALTER TABLE {self.table.sql} VALIDATE CONSTRAINT {identifier(self.key)};"

    @property
    def columns(self) -> list[tuple[str, str]]:
        """Each column of a foreign key, with the column that it refers to."""
        key = _FOREIGN_KEY.fullmatch(self.statement)
        if key is None:
            return []
        own = map(unquote, re.findall(WORD, key["columns"]))
        referred = map(unquote, re.findall(WORD, key["referred"]))
        return list(zip(own, referred, strict=True))

    def make(self, scratch: str) -> str:
        """SQL that makes as much of it as fits. A superuser gives a free name for a `scratch` schema."""

        def by_owner(statement: str) -> str:
            return as_owner(scratch, self.table, with_application_path(self.table.oid, execute(statement)))

        comment = execute(self.comment) if self.comment else ""
        if self._unchecked:
            attempts = attempt(execute(self.statement) + comment)
        elif self.key:
            # an owner who may not refer to the other table may still validate the key
            validate = f"IF sqlstate = '42501' THEN {attempt(by_owner(self._validate))} END IF;"
            not_valid = execute(self.statement.removesuffix(";\n") + " NOT VALID")
            otherwise = attempt(not_valid + comment) + validate
            attempts = attempt(by_owner(self.statement) + comment, otherwise)
        else:
            attempts = attempt(by_owner(self.statement))
        code = _MAKE.format(table=self.table.oid, other=self.other.oid, state=self.state, attempts=attempts)
        return f"DO {literal(code)};\n"

    def remove(self, scratch: str) -> str:
        """The statement that removes it. `scratch` is as in `make`."""
        if self.key:
            return f"ALTER TABLE {self.table.sql} DROP CONSTRAINT {identifier(self.key)};\n"
        # this evaluates the partition key, and must see all rows that refer to the partition
        detach = execute(f"ALTER TABLE {self.table.sql} DETACH PARTITION {self.other.sql}")
        code = as_owner(scratch, self.table, f"SET LOCAL row_security = off; {detach}")
        return f"DO {literal(f'BEGIN {code} END')};\n"

    def shortfall(self, state: LinkState) -> str:
        """What a person has to know and do; "" if nothing."""
        statement = self.statement.replace("\n    ADD ", " ADD ", 1).strip()
        match state:
            case LinkState.MADE:
                return ""
            case LinkState.NOT_VALID:
                return (
                    f"{self} is NOT VALID: not all of its rows could be matched in {self.other}. New rows are"
                    f" checked. Correct the old ones, then run: {self._validate}"
                )
            case LinkState.MISSING:
                return f"not restored: {self}. The server refuses this, and says why: {statement}"
            case LinkState.NO_TABLE:
                return f"not restored: {self}, because the other table is missing: {statement}"


def links_in(statements: Iterable[str]) -> Sequence[Link]:
    """The links that these statements make, each with its comment."""
    links: dict[tuple[Name, str | Name], Link] = {}
    for text in statements:
        if found := _FOREIGN_KEY.fullmatch(text) or _ATTACH.fullmatch(text):
            key = unquote(found["key"]) if found.re is _FOREIGN_KEY else ""
            link = Link(Name.of(found["table"]), Name.of(found["other"]), key, text)
            links[link.table, key or link.other] = link
        elif (found := _COMMENT.fullmatch(text)) and (of := (Name.of(found[2]), unquote(found[1]))) in links:
            links[of] = replace(links[of], comment=text)
    return list(links.values())

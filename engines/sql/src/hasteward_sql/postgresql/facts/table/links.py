"""Builds the SQL for the links between tables: foreign keys and partition attachments. Pure.

A link affects live tables, so it is created in the transaction in which the restored table goes live.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum

from hasteward import Lack, LackKind
from hasteward_sql.postgresql.facts.encoding import printable
from hasteward_sql.postgresql.facts.quoting import STRING, identifier, literal, unquote
from hasteward_sql.postgresql.facts.table.names import DOTTED, WORD, QualifiedName

#: Errors which mean that a statement does not fit the current schema or data; not locks or a full disk.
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
#: adds the search path of the table's owner, and then the schemas where functions usually are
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
    """Whether a link exists in a database."""

    MADE = "made"
    NOT_VALID = "not valid"
    MISSING = "missing"
    NO_TABLE = "no table"


def attempt(statements: str, otherwise: str = "") -> str:
    """Return a PL/pgSQL block that runs `statements`, or `otherwise` if they do not fit the schema or data.

    Other errors, such as a lock timeout or a full disk, are not caught.
    """
    return f"BEGIN {statements} EXCEPTION WHEN {_MISFIT} THEN {otherwise} END;"


def execute(statement: str) -> str:
    """Wrap an SQL statement in PL/pgSQL's EXECUTE."""
    return f"EXECUTE {literal(statement)};"


def with_application_path(oid: str, code: str) -> str:
    """Return PL/pgSQL that runs `code` with the application's search path, and then resets the path.

    `oid` is SQL for a table's OID. Functions in that table's indexes may rely on the path, and even planning
    a query reads them. Other roles may create objects on that path, so `code` must qualify its own functions
    and operators.
    """
    return f"{_WIDEN_PATH.format(oid=oid)}{code} SET LOCAL search_path = pg_catalog;"


def as_owner(scratch: str, table: QualifiedName, code: str) -> str:
    """Return PL/pgSQL that runs `code` as the owner of `table`.

    This keeps the table's functions from running as superuser. `scratch` is an unused name for a temporary
    schema. It is "" if the login is not a superuser, and `code` is then returned unchanged.
    """
    if not scratch:
        return code
    body = literal(f"BEGIN {code} RETURN 0; END")
    return _AS_OWNER.format(schema=identifier(scratch), body=body, oid=table.oid)


@dataclass(frozen=True, slots=True)
class Link:
    """The foreign `key` of `table` into `other`. Without a key, `other` is a partition of `table`."""

    table: QualifiedName
    other: QualifiedName
    key: str
    statement: str
    comment: str = ""

    def __str__(self) -> str:
        if self.key:
            return f"foreign key {printable(self.key)} of {self.table}"
        return f"{self.other} as a partition of {self.table}"

    @property
    def state(self) -> str:
        """An SQL expression that gives the `LinkState` of this link in the current database."""
        oids = f"({self.table.oid}, {self.other.oid})"
        lookup = f"'made' FROM pg_inherits WHERE (inhparent, inhrelid) = {oids}"
        if self.key:
            lookup = (
                f"CASE WHEN convalidated OR {self._is_unchecked} THEN 'made' ELSE 'not valid' END"
                f" FROM pg_constraint WHERE (conrelid, confrelid) = {oids} AND conname = {literal(self.key)}"
            )
        return f"coalesce((SELECT {lookup}), (SELECT 'missing' WHERE {oids} IS NOT NULL), 'no table')"

    @property
    def _is_unchecked(self) -> bool:
        """Whether the foreign key was already NOT VALID or NOT ENFORCED in the dump."""
        return self.statement.endswith((" NOT VALID;\n", " NOT ENFORCED;\n"))

    @property
    def _validate_sql(self) -> str:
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
        """Return SQL that creates the link if it is missing, as far as the current data allows.

        A foreign key that cannot be checked is created NOT VALID. A link that does not fit at all is skipped.
        A superuser passes an unused schema name as `scratch`, so that the checks run as the table's owner.
        """

        def by_owner(statement: str) -> str:
            return as_owner(scratch, self.table, with_application_path(self.table.oid, execute(statement)))

        comment = execute(self.comment) if self.comment else ""
        if self._is_unchecked:
            attempts = attempt(execute(self.statement) + comment)
        elif self.key:
            # 42501: the owner lacks the privilege to create the key, but may validate it once it exists.
            validate = f"IF sqlstate = '42501' THEN {attempt(by_owner(self._validate_sql))} END IF;"
            not_valid = execute(self.statement.removesuffix(";\n") + " NOT VALID")
            otherwise = attempt(not_valid + comment) + validate
            attempts = attempt(by_owner(self.statement) + comment, otherwise)
        else:
            attempts = attempt(by_owner(self.statement))
        code = _MAKE.format(table=self.table.oid, other=self.other.oid, state=self.state, attempts=attempts)
        return f"DO {literal(code)};\n"

    def remove(self, scratch: str) -> str:
        """Return SQL that drops the foreign key or detaches the partition.

        A superuser passes an unused schema name as `scratch`, so that the table's owner does the detaching.
        """
        if self.key:
            return f"ALTER TABLE {self.table.sql} DROP CONSTRAINT {identifier(self.key)};\n"
        # DETACH evaluates the partition key, whose functions must not run as superuser. Its check must also
        # see all rows that refer to the partition.
        detach = execute(f"ALTER TABLE {self.table.sql} DETACH PARTITION {self.other.sql}")
        code = as_owner(scratch, self.table, f"SET LOCAL row_security = off; {detach}")
        return f"DO {literal(f'BEGIN {code} END')};\n"

    def lack(self, state: LinkState, database: str) -> Lack | None:
        """Return what the link lacks if it is in `state` in `database`; None if nothing."""
        remedy = self.statement.replace("\n    ADD ", " ADD ", 1).strip()
        match state:
            case LinkState.MADE:
                return None
            case LinkState.NOT_VALID:
                reason = f"it is NOT VALID until the rows are corrected that have no match in {self.other}"
                remedy = self._validate_sql
            case LinkState.MISSING:
                reason = "the server refuses it"
            case LinkState.NO_TABLE:
                reason = "the other table is missing"
        return Lack(LackKind.OBJECT, f"{self} in {database}", reason, printable(remedy))


def links_in(statements: Iterable[str]) -> Sequence[Link]:
    """Return the foreign keys and partition attachments that `statements` create, each with its comment."""
    # Keyed by the table, and the name of its foreign key or of its partition.
    links: dict[tuple[QualifiedName, str | QualifiedName], Link] = {}
    for text in statements:
        if match := _FOREIGN_KEY.fullmatch(text) or _ATTACH.fullmatch(text):
            key = unquote(match["key"]) if match.re is _FOREIGN_KEY else ""
            link = Link(QualifiedName.of(match["table"]), QualifiedName.of(match["other"]), key, text)
            links[link.table, key or link.other] = link
        elif match := _COMMENT.fullmatch(text):
            constraint, table = match.groups()
            commented = (QualifiedName.of(table), unquote(constraint))
            if commented in links:
                links[commented] = replace(links[commented], comment=text)
    return list(links.values())

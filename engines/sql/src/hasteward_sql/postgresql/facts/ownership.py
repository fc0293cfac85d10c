"""Owners and privileges, and the SQL that restores them."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from hasteward_sql.postgresql.facts.encoding import decoded, encoded, printable, set_encoding
from hasteward_sql.postgresql.facts.grants import grants_in_order
from hasteward_sql.postgresql.facts.quoting import identifier, literal

Row = Mapping[str, Any]
Key = tuple[str, str]

_DEFAULTS = {
    "r": "TABLES",
    "S": "SEQUENCES",
    "f": "ROUTINES",
    "T": "TYPES",
    "n": "SCHEMAS",
    "L": "LARGE OBJECTS",
}
#: GRANT says FOREIGN SERVER, ALTER only SERVER
_ALTERED = {"FOREIGN SERVER": "SERVER"}
#: errors for a missing object; ALTER reports a missing sequence or view as undefined_table
_GONE = "undefined_table OR undefined_object OR undefined_function OR invalid_schema_name"

_TITLE = "-- Owners and rights"
_HEAD = (
    "SET standard_conforming_strings = on;",
    "SET search_path = pg_catalog;",
    "SET session_replication_role = replica;",
    "SELECT set_config(name, 'off', false) FROM pg_settings WHERE name = 'event_triggers';",
    "BEGIN;",
)
_TAIL = ("COMMIT;", "RESET session_replication_role;", "")
_BATCH = 50
_STATEMENT = re.compile(r"(?:ALTER|REVOKE|GRANT|DO|SET LOCAL SESSION AUTHORIZATION) .*;$")
_OF_SCHEMA = re.compile(r"(?:REVOKE ALL|GRANT (?:USAGE|CREATE)) ON SCHEMA ")
_DEFAULT = re.compile(r"ALTER DEFAULT PRIVILEGES ")
_BY_OTHER = re.compile(
    r'SET LOCAL SESSION AUTHORIZATION "(?:[^"]|"")+"; (GRANT .*;) RESET SESSION AUTHORIZATION;$'
)


@dataclass(frozen=True, slots=True)
class Ownership:
    """Owners, privileges, superuser-only objects and extensions of one database."""

    owners: Mapping[Key, str]
    rights: tuple[Row, ...]
    defaults: tuple[Row, ...]
    superuser: tuple[str, ...]
    extensions: tuple[Row, ...]
    #: tables of extensions with rows that pg_dump leaves out
    members: tuple[Row, ...] = ()
    #: roles that the content names: in policies, user mappings and the settings of functions
    named: tuple[str, ...] = ()
    #: what the login lacks for a restore; None for a superuser
    lacks: Row | None = None

    @property
    def roles(self) -> set[str]:
        """Every role that a restore of the content and its rights needs."""
        grants = [grant for row in (*self.rights, *self.defaults) for grant in row["grants"] or ()]
        return {
            *self.named,
            *self.owners.values(),
            *(role for row in self.rights for role in (row["owner"], *row["before"])),
            *(row["role"] for row in self.defaults),
            *(role for grant in grants for role in (grant["grantor"], grant["grantee"]) if role),
        }


def parse_owners(answer: Sequence[Any]) -> dict[Key, str]:
    """Owners by kind and name, sorted."""
    rows = sorted((str(kind), str(name), str(owner)) for kind, name, owner in answer)
    return {(kind, name): owner for kind, name, owner in rows}


def parse_ownership(answers: Mapping[str, Any]) -> Ownership:
    """The answers to the statements of `hasteward_sql.postgresql.collect.ownership`."""
    rights, superuser = answers["rights"], answers["superuser"]
    return Ownership(
        owners=parse_owners(answers["owners"]),
        rights=tuple(rights["rights"]),
        defaults=tuple(rights["defaults"]),
        superuser=tuple(sorted({printable(str(name)) for name in superuser["superuser"]})),
        extensions=tuple(printable(superuser["extensions"])),
        members=tuple(superuser.get("members", ())),
        named=tuple(rights.get("named", ())),
        lacks=printable(superuser.get("lacks")),
    )


def rights_sql(before: Mapping[Key, str], after: Ownership) -> bytes:
    """The section with all owners and privileges, for a database whose content belongs to the loading role.

    An object that existed `before` and after the dump is certainly in it. Statements for any other object
    tolerate that it is missing. Event triggers are disabled, so none fires for these statements.
    """
    lines: list[str] = []
    owners = {**before, **after.owners}
    certain = before.keys() & after.owners.keys()
    for (kind, name), owner in owners.items():
        sql = f"ALTER {_ALTERED.get(kind, kind)} {name} OWNER TO {identifier(owner)};"
        lines.append(sql if (kind, name) in certain else _if_exists(sql))
    # a grantor who is not the owner needs access to the schema, so schemas come first
    for row in sorted(after.rights, key=lambda row: row["kind"] != "SCHEMA"):
        exists = (str(row["kind"]), str(row["name"])) in certain
        lines += [sql if exists else _if_exists(sql) for sql in _rights(row)]
    for row in after.defaults:
        lines += _default(row)
    return _section(lines)


def _section(lines: Sequence[str]) -> bytes:
    """The section in transactions of a few statements each, to limit the number of locks."""
    steps = ["\n".join(lines[at : at + _BATCH]) for at in range(0, len(lines), _BATCH)]
    body = "\nCOMMIT;\nBEGIN;\n".join(steps)
    return encoded("\n".join([_TITLE, set_encoding(body), *_HEAD, body, *_TAIL]) + "\n")


def normalized_rights(section: bytes) -> bytes:
    """The section as a restore replays it, also one written by an older release.

    Schemas come first, and a grant whose grantor lost the grant option is issued by the owner. A section with
    line breaks in names is left unchanged, because its statements cannot be told apart.
    """
    text = decoded(section)
    first, last = ("\n".join(part) + "\n" for part in ((_TITLE, set_encoding(text), *_HEAD), _TAIL))
    if not text.startswith(first) or not text.endswith(last):
        return section
    lines = [
        line for line in text[len(first) : -len(last)].split("\n") if line not in {"COMMIT;", "BEGIN;", ""}
    ]
    if not all(_STATEMENT.match(line) for line in lines):
        return section
    schemas = [line for line in lines if _OF_SCHEMA.match(line)]
    owners = [line for line in lines if line.startswith(("ALTER ", "DO ")) and not _DEFAULT.match(line)]
    early = {*schemas, *owners}
    return _section([*owners, *schemas, *(_with_fallback(line) for line in lines if line not in early)])


def _with_fallback(line: str) -> str:
    by_other = _BY_OTHER.match(line)
    if by_other is None:
        return line
    given = by_other[1]
    return f"DO {literal(f'BEGIN {line} EXCEPTION WHEN insufficient_privilege THEN {given} END')};"


def _if_exists(sql: str) -> str:
    return f"DO {literal(f'BEGIN {sql} EXCEPTION WHEN {_GONE} THEN NULL; END')};"


def _grant(grant: Row, target: str, column: str = "") -> str:
    grantee = "PUBLIC" if grant["grantee"] is None else identifier(grant["grantee"])
    option = " WITH GRANT OPTION" if grant["grantable"] else ""
    return f"GRANT {grant['privilege']}{column} ON {target} TO {grantee}{option};"


def privileges_sql(grants: Sequence[Row], target: str, owner: str) -> Iterator[str]:
    """The grants on a database or a parameter, each issued by its grantor."""
    for grant in privileges_in_order(grants, owner):
        if grant["grantor"] == owner:
            yield _grant(grant, target)
        else:
            yield f"SET SESSION AUTHORIZATION {identifier(grant['grantor'])};"
            yield _grant(grant, target)
            yield "RESET SESSION AUTHORIZATION;"


def privileges_in_order(grants: Sequence[Row], owner: str) -> list[Row]:
    """Order privileges so that each grantor has received the grant option before."""
    return grants_in_order(grants, owner, what="privilege", whom="grantee", on="grantable")


def _rights(row: Row) -> Iterator[str]:
    """Statements that turn the default privileges of a new object (or those set by its extension) into the
    dumped ones.
    """
    owner, column = str(row["owner"]), row["column"]
    target = f"{row['kind']} {row['name']}"
    words = f" ({column})" if column else ""
    if not column or row["before"]:
        whom = ", ".join(["PUBLIC", *(identifier(n) for n in dict.fromkeys([owner, *row["before"]]))])
        yield f"REVOKE ALL{words} ON {target} FROM {whom};"
    for grant in privileges_in_order(row["grants"] or (), owner):
        sql = _grant(grant, target, words)
        if grant["grantor"] == owner:
            yield sql
        else:
            who = identifier(grant["grantor"])
            yield f"SET LOCAL SESSION AUTHORIZATION {who}; {sql} RESET SESSION AUTHORIZATION;"


def _default(row: Row) -> Iterator[str]:
    role = identifier(row["role"])
    kind = _DEFAULTS[str(row["type"])]
    head = f"ALTER DEFAULT PRIVILEGES FOR ROLE {role}"
    if row["schema"] is None:
        yield f"{head} REVOKE ALL ON {kind} FROM PUBLIC, {role};"
    else:
        head += f" IN SCHEMA {identifier(row['schema'])}"
    for grant in row["grants"]:
        yield f"{head} {_grant(grant, kind)}"

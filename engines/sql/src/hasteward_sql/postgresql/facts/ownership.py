"""Owners and privileges, and the SQL that restores them."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from hasteward_sql.postgresql.facts.encoding import decoded, encoded, printable, set_encoding
from hasteward_sql.postgresql.facts.manifest import ExtensionEntry, GrantEntry
from hasteward_sql.postgresql.facts.memberships import grants_in_order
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
    extensions: tuple[ExtensionEntry, ...]
    #: tables of extensions with rows that pg_dump leaves out
    members: tuple[Row, ...] = ()
    #: roles that the content names: in policies, user mappings and the settings of functions
    named: tuple[str, ...] = ()
    #: what the login lacks for a restore; None for a superuser
    lacks: Row | None = None

    @property
    def roles(self) -> set[str]:
        """Every role that is needed to restore the content and its privileges."""
        roles = {*self.named, *self.owners.values()}
        for row in self.rights:
            roles.add(row["owner"])
            roles.update(row["before"])
        roles.update(row["role"] for row in self.defaults)
        for row in (*self.rights, *self.defaults):
            for grant in row["grants"] or ():
                roles.update(role for role in (grant["grantor"], grant["grantee"]) if role)
        return roles


def parse_owners(answer: Sequence[Any]) -> dict[Key, str]:
    """Turn rows such as ``["TABLE", "public.t", "app"]`` into owners by kind and name, sorted."""
    rows = sorted((str(kind), str(name), str(owner)) for kind, name, owner in answer)
    return {(kind, name): owner for kind, name, owner in rows}


def parse_ownership(answers: Mapping[str, Any]) -> Ownership:
    """Parse the results of the catalog queries in `hasteward_sql.postgresql.collect.ownership`."""
    rights = answers["rights"]
    superuser = answers["superuser"]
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
    """Return the section that sets all owners and privileges after the loading role has created the content.

    `before` has the owners that were read before the dump, and `after` what was read after it. An object in
    both is certainly in the dump. Statements for any other object tolerate that it is missing. Event triggers
    are disabled, so none fires for these statements.
    """
    lines: list[str] = []
    owners = {**before, **after.owners}
    certain = before.keys() & after.owners.keys()
    for (kind, name), owner in owners.items():
        sql = f"ALTER {_ALTERED.get(kind, kind)} {name} OWNER TO {identifier(owner)};"
        lines.append(sql if (kind, name) in certain else if_exists(sql))
    # a grantor who is not the owner needs access to the schema, so schemas come first
    for row in sorted(after.rights, key=lambda row: row["kind"] != "SCHEMA"):
        exists = (str(row["kind"]), str(row["name"])) in certain
        lines += [sql if exists else if_exists(sql) for sql in _object_privileges_sql(row)]
    for row in after.defaults:
        lines += _default_privileges_sql(row)
    return _section(lines)


def _section(lines: Sequence[str]) -> bytes:
    """Return the section ``rights`` with `lines` in short transactions, to limit the number of locks."""
    batches = ["\n".join(lines[start : start + _BATCH]) for start in range(0, len(lines), _BATCH)]
    body = "\nCOMMIT;\nBEGIN;\n".join(batches)
    return encoded("\n".join([_TITLE, set_encoding(body), *_HEAD, body, *_TAIL]) + "\n")


def normalized_rights(section: bytes) -> bytes:
    """Return a dump's SQL for owners and privileges as a restore replays it, whichever release wrote it.

    Owners come first, and then the privileges on schemas, which other grantors need. A grant whose grantor
    lost the grant option is issued by the owner. A section with line breaks in names is left unchanged,
    because its statements cannot be told apart.
    """
    text = decoded(section)
    header = "\n".join([_TITLE, set_encoding(text), *_HEAD]) + "\n"
    footer = "\n".join(_TAIL) + "\n"
    if not text.startswith(header) or not text.endswith(footer):
        return section
    body = text[len(header) : -len(footer)]
    lines = [line for line in body.split("\n") if line not in {"COMMIT;", "BEGIN;", ""}]
    if not all(_STATEMENT.match(line) for line in lines):
        return section
    schemas = [line for line in lines if _OF_SCHEMA.match(line)]
    owners = [line for line in lines if line.startswith(("ALTER ", "DO ")) and not _DEFAULT.match(line)]
    early = {*schemas, *owners}
    grants = [_with_fallback(line) for line in lines if line not in early]
    return _section(owners + schemas + grants)


def _with_fallback(line: str) -> str:
    """Wrap a GRANT that runs as its original grantor, so that the owner grants it if that is denied.

    Any line that does not begin with SET LOCAL SESSION AUTHORIZATION is returned unchanged.
    """
    match = _BY_OTHER.match(line)
    if match is None:
        return line
    plain_grant = match[1]
    body = f"BEGIN {line} EXCEPTION WHEN insufficient_privilege THEN {plain_grant} END"
    return f"DO {literal(body)};"


def if_exists(sql: str) -> str:
    """Wrap `sql` in a DO block that ignores the error if its object does not exist."""
    body = f"BEGIN {sql} EXCEPTION WHEN {_GONE} THEN NULL; END"
    return f"DO {literal(body)};"


def _grant_sql(grant: GrantEntry, target: str, column: str = "") -> str:
    grantee = "PUBLIC" if grant["grantee"] is None else identifier(grant["grantee"])
    option = " WITH GRANT OPTION" if grant["grantable"] else ""
    return f"GRANT {grant['privilege']}{column} ON {target} TO {grantee}{option};"


def privileges_sql(grants: Sequence[GrantEntry], target: str, owner: str) -> Iterator[str]:
    """Yield the GRANT statements for a database or a parameter, each issued by its original grantor."""
    for grant in privileges_in_order(grants, owner):
        if grant["grantor"] == owner:
            yield _grant_sql(grant, target)
        else:
            yield f"SET SESSION AUTHORIZATION {identifier(grant['grantor'])};"
            yield _grant_sql(grant, target)
            yield "RESET SESSION AUTHORIZATION;"


def privileges_in_order(grants: Sequence[GrantEntry], owner: str) -> list[GrantEntry]:
    """Order grants so that each comes after the grant that gives its grantor the grant option."""
    return grants_in_order(grants, owner, what="privilege", whom="grantee", on="grantable")


def _object_privileges_sql(row: Row) -> Iterator[str]:
    """Yield the statements that replace the initial privileges of an object or column by the dumped ones.

    ``row["before"]`` lists the roles that have privileges from the start, for example from an extension.
    """
    owner = str(row["owner"])
    column = row["column"]
    target = f"{row['kind']} {row['name']}"
    column_list = f" ({column})" if column else ""
    if not column or row["before"]:
        initial_roles = dict.fromkeys([owner, *row["before"]])
        grantees = ", ".join(["PUBLIC", *map(identifier, initial_roles)])
        yield f"REVOKE ALL{column_list} ON {target} FROM {grantees};"
    for grant in privileges_in_order(row["grants"] or (), owner):
        sql = _grant_sql(grant, target, column_list)
        if grant["grantor"] == owner:
            yield sql
        else:
            grantor = identifier(grant["grantor"])
            yield f"SET LOCAL SESSION AUTHORIZATION {grantor}; {sql} RESET SESSION AUTHORIZATION;"


def _default_privileges_sql(row: Row) -> Iterator[str]:
    """Yield the ALTER DEFAULT PRIVILEGES statements for a row of pg_default_acl.

    A row without a schema replaces the built-in defaults, so these are revoked first.
    """
    role = identifier(row["role"])
    kind = _DEFAULTS[str(row["type"])]
    head = f"ALTER DEFAULT PRIVILEGES FOR ROLE {role}"
    if row["schema"] is None:
        yield f"{head} REVOKE ALL ON {kind} FROM PUBLIC, {role};"
    else:
        head += f" IN SCHEMA {identifier(row['schema'])}"
    for grant in row["grants"]:
        yield f"{head} {_grant_sql(grant, kind)}"

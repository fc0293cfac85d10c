"""Builds the section that creates a database in a replay with psql. Pure.

A restore uses the manifest instead. The wording is that of ``pg_dump --create``, because a restore test
compares the section with pg_dump's output in older backups and in older releases.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

from hasteward_sql.postgresql.facts.encoding import encoded
from hasteward_sql.postgresql.facts.manifest import DatabaseProperties
from hasteward_sql.postgresql.facts.ownership import privileges_in_order
from hasteward_sql.postgresql.facts.quoting import alter_setting, connect, identifier

_PROVIDERS_FROM = 15
_ALL_PRIVILEGES = ("CREATE", "CONNECT", "TEMPORARY")
_PUBLIC_PRIVILEGES = ("CONNECT", "TEMPORARY")
_SESSION = "SET standard_conforming_strings = on;\nSET default_transaction_read_only = off;\n"


@dataclass(frozen=True, slots=True)
class DatabaseCreation:
    """The SQL that creates `database` from its manifest `entry`.

    `major` is the server's version, and `keywords` are the words that this server needs quoted.
    """

    database: str
    entry: DatabaseProperties
    major: int
    keywords: Collection[str] = ()

    def sql(self, labels: Sequence[Sequence[str]] = (), *, converted: bool = False) -> bytes:
        """Return the psql script that creates the database and connects to it.

        Its statements and headings must match those of ``pg_dump --create``: older backups hold that output,
        and a restore test compares the two.

        `labels` are the database's security labels, as pairs of provider and text. `converted` means that the
        server converted the name, comment and settings to UTF-8 when we read them. Otherwise they are the
        stored bytes, which the encoding SQL_ASCII passes on unchanged.
        """
        encoding = "UTF8" if converted else "SQL_ASCII"
        session_setup = f"SET client_encoding = '{encoding}';\n{_SESSION}"
        target = f"DATABASE {self._quote_if_needed(self.database)}"
        statements_by_kind = self._statements_by_kind(target, labels)
        reconnect = [connect(self.database), session_setup]
        if not re.fullmatch(r"[\w.]+", self.database, re.ASCII):
            # The name has more than ASCII letters, digits, "_" and ".". Like pg_dump, make psql pass its
            # bytes to \connect unchanged.
            reconnect.insert(0, "\\encoding SQL_ASCII")
        lines = [session_setup]
        for kind, statements in statements_by_kind.items():
            if not statements:
                continue
            if kind.startswith("DATABASE"):
                # pg_dump connects after "DATABASE" to enter it, and after "DATABASE PROPERTIES" so that the
                # settings take effect. These two headings have the bare name, the others "DATABASE name".
                lines += [_heading(self.database, kind), *statements, *reconnect]
            else:
                lines += [_heading(target, kind), *statements, ""]
        return encoded("\n".join(lines) + "\n")

    def _statements_by_kind(self, target: str, labels: Sequence[Sequence[str]]) -> dict[str, list[str]]:
        """Return the statements that create and set up `target` ("DATABASE name"), grouped as by pg_dump.

        Each key is the "Type:" in pg_dump's heading. `labels` are security labels, as pairs of provider and
        text. An "acl" of None means default privileges, which need no statement.
        """
        comment = self.entry["comment"]
        return {
            "DATABASE": list(self._create(target)),
            "COMMENT": [f"COMMENT ON {target} IS {_string(comment)};"] if comment else [],
            "SECURITY LABEL": [
                f"SECURITY LABEL FOR {self._quote_if_needed(provider)} ON {target} IS {_string(label)};"
                for provider, label in labels
            ],
            "ACL": [] if self.entry["acl"] is None else list(self._privileges(target)),
            "DATABASE PROPERTIES": list(self._properties(target)),
        }

    def _quote_if_needed(self, name: str) -> str:
        """Return `name` as pg_dump writes it: quoted only if it is a keyword or no plain lower-case name."""
        plain = re.fullmatch(r"[a-z_][a-z0-9_]*", name) and name not in self.keywords
        return name if plain else identifier(name)

    def _create(self, target: str) -> Iterator[str]:
        """Yield the statements that create `target` ("DATABASE name") and set its owner."""
        entry = self.entry
        clauses = ["TEMPLATE = template0", f"ENCODING = {_string(entry['encoding'])}"]
        if self.major >= _PROVIDERS_FROM:
            clauses.append(f"LOCALE_PROVIDER = {entry['provider']}")
        locales: dict[str, str | None]
        if entry["collate"] == entry["ctype"]:
            locales = {"LOCALE": entry["collate"]}
        else:
            locales = {"LC_COLLATE": entry["collate"], "LC_CTYPE": entry["ctype"]}
        # ICU_LOCALE or BUILTIN_LOCALE: "icu_locale" holds either. For libc it is None, and is left out.
        locales[f"{entry['provider'].upper()}_LOCALE"] = entry["icu_locale"]
        locales["ICU_RULES"] = entry["icu_rules"]
        clauses += [f"{option} = {_string(value)}" for option, value in locales.items() if value]
        if entry["tablespace"] != "pg_default":
            clauses.append(f"TABLESPACE = {self._quote_if_needed(entry['tablespace'])}")
        yield f"CREATE {target} WITH {' '.join(clauses)};"
        yield f"ALTER {target} OWNER TO {self._quote_if_needed(entry['owner'])};"

    def _privileges(self, target: str) -> Iterator[str]:
        """Yield REVOKE and GRANT statements where the privileges differ from a new database's defaults."""
        owner = self.entry["owner"]
        # By grantee (None is PUBLIC) and grantor: each privilege, and whether it has the grant option.
        held: dict[tuple[str | None, str], dict[str, bool]] = {}
        for grant in privileges_in_order(self.entry["grants"] or (), owner):
            privileges = held.setdefault((grant["grantee"], grant["grantor"]), {})
            privileges[grant["privilege"]] = grant["grantable"]
        # PUBLIC and the owner start with default privileges. Unchanged defaults need no statement. Changed
        # defaults are revoked completely, and the next loop grants what is held.
        for grantee, defaults in ((None, _PUBLIC_PRIVILEGES), (owner, _ALL_PRIVILEGES)):
            if held.get((grantee, owner)) == dict.fromkeys(defaults, False):
                del held[grantee, owner]
            else:
                yield f"REVOKE {_list_sql(defaults)} ON {target} FROM {self._grantee_sql(grantee)};"
        for (grantee, grantor), privileges in held.items():
            if grantor != owner:
                # Act as the original grantor, so that the server records the same one.
                yield f"SET SESSION AUTHORIZATION {self._quote_if_needed(grantor)};"
            for grantable, option in ((False, ""), (True, " WITH GRANT OPTION")):
                names = [name for name in _ALL_PRIVILEGES if privileges.get(name) is grantable]
                if names:
                    yield f"GRANT {_list_sql(names)} ON {target} TO {self._grantee_sql(grantee)}{option};"
            if grantor != owner:
                yield "RESET SESSION AUTHORIZATION;"

    def _grantee_sql(self, grantee: str | None) -> str:
        return "PUBLIC" if grantee is None else self._quote_if_needed(grantee)

    def _properties(self, target: str) -> Iterator[str]:
        """Yield the statements for the database's connection limit, template flag and settings."""
        limit = int(self.entry["connection_limit"])
        if limit != -1:
            yield f"ALTER {target} CONNECTION LIMIT = {limit};"
        if self.entry["is_template"]:
            yield f"ALTER {target} IS_TEMPLATE = true;"
        for setting in self.entry["settings"]:
            role = setting["role"]
            scope = target if role is None else f"ROLE {self._quote_if_needed(role)} IN {target}"
            for assignment in setting["config"]:
                name = assignment.partition("=")[0]
                # pg_dump quotes the name of a setting only if necessary.
                quoted = f"{scope} SET {identifier(name)}"
                plain = f"{scope} SET {self._quote_if_needed(name)}"
                yield alter_setting(scope, assignment).replace(quoted, plain, 1)


def _heading(name: str, kind: str) -> str:
    """Return the comment with which pg_dump introduces an object."""
    return f"--\n-- Name: {name}; Type: {kind}; Schema: -; Owner: -\n--\n"


def _list_sql(privileges: Sequence[str]) -> str:
    """Return database privileges as pg_dump lists them: "ALL" if none is missing."""
    return "ALL" if len(privileges) == len(_ALL_PRIVILEGES) else ",".join(privileges)


def _string(text: str) -> str:
    """Return `text` as a string constant for a session with ``standard_conforming_strings`` on."""
    return "'" + text.replace("'", "''") + "'"

"""The section that creates a database, for a replay with psql; a restore uses the manifest. Pure.

It is worded as by ``pg_dump --create``, because that is what a drill compares it with: in older backups, and
in older releases.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

from hasteward_sql.postgresql.facts.encoding import encoded
from hasteward_sql.postgresql.facts.grants import Row
from hasteward_sql.postgresql.facts.ownership import privileges_in_order
from hasteward_sql.postgresql.facts.quoting import connect, identifier, set_clause

_PROVIDERS_FROM = 15
_ALL = ("CREATE", "CONNECT", "TEMPORARY")
_SESSION = "SET standard_conforming_strings = on;\nSET default_transaction_read_only = off;\n"


@dataclass(frozen=True, slots=True)
class Creation:
    """A `database` by its manifest `entry`. `keywords` are the names that its server wants quoted."""

    database: str
    entry: Row
    major: int
    keywords: Collection[str] = ()

    def sql(self, labels: Sequence[Sequence[str]] = (), *, converted: bool = False) -> bytes:
        """Creates it and connects to it. `labels` are the provider and the text of its security labels.

        Names, comments and settings are shared by all databases and stored as bytes. So they are written as
        they are, unless the server has `converted` them to UTF-8 when we read them.
        """
        session = f"SET client_encoding = '{'UTF8' if converted else 'SQL_ASCII'}';\n{_SESSION}"
        target, comment = f"DATABASE {self._name(self.database)}", self.entry["comment"]
        parts = {
            "DATABASE": list(self._create(target)),
            "COMMENT": [f"COMMENT ON {target} IS {_string(comment)};"] if comment else [],
            "SECURITY LABEL": [
                f"SECURITY LABEL FOR {self._name(provider)} ON {target} IS {_string(label)};"
                for provider, label in labels
            ],
            "ACL": [] if self.entry["acl"] is None else list(self._privileges(target)),
            "DATABASE PROPERTIES": list(self._properties(target)),
        }
        plain = re.fullmatch(r"[\w.]+", self.database, re.ASCII)
        enter = [*([] if plain else ["\\encoding SQL_ASCII"]), connect(self.database), session]
        lines = [session]
        for kind, statements in parts.items():
            name, end = (self.database, enter) if kind.startswith("DATABASE") else (target, [""])
            if statements:
                lines += [f"--\n-- Name: {name}; Type: {kind}; Schema: -; Owner: -\n--\n", *statements, *end]
        return encoded("\n".join(lines) + "\n")

    def _name(self, name: str) -> str:
        plain = re.fullmatch(r"[a-z_][a-z0-9_]*", name) and name not in self.keywords
        return name if plain else identifier(name)

    def _create(self, target: str) -> Iterator[str]:
        entry = self.entry
        clauses = {"TEMPLATE": "template0", "ENCODING": _string(entry["encoding"])}
        if self.major >= _PROVIDERS_FROM:
            clauses["LOCALE_PROVIDER"] = entry["provider"]
        collate, ctype = entry["collate"], entry["ctype"]
        texts = {"LOCALE": collate} if collate == ctype else {"LC_COLLATE": collate, "LC_CTYPE": ctype}
        texts |= {f"{entry['provider'].upper()}_LOCALE": entry["icu_locale"], "ICU_RULES": entry["icu_rules"]}
        clauses |= {clause: _string(text) for clause, text in texts.items() if text}
        if entry["tablespace"] != "pg_default":
            clauses["TABLESPACE"] = self._name(entry["tablespace"])
        yield f"CREATE {target} WITH {' '.join(map(' = '.join, clauses.items()))};"
        yield f"ALTER {target} OWNER TO {self._name(entry['owner'])};"

    def _privileges(self, target: str) -> Iterator[str]:
        """Only where they differ from those of a new database."""
        owner = self.entry["owner"]
        held: dict[tuple[str | None, str], dict[str, bool]] = {}
        for grant in privileges_in_order(self.entry["grants"] or (), owner):
            held.setdefault((grant["grantee"], grant["grantor"]), {})[grant["privilege"]] = grant["grantable"]
        for grantee, initial in ((None, _ALL[1:]), (owner, _ALL)):
            if held.get((grantee, owner)) == dict.fromkeys(initial, False):
                del held[grantee, owner]
            else:
                yield f"REVOKE {_listed(initial)} ON {target} FROM {self._role(grantee)};"
        for (grantee, grantor), privileges in held.items():
            if grantor != owner:
                yield f"SET SESSION AUTHORIZATION {self._name(grantor)};"
            for grantable, option in ((False, ""), (True, " WITH GRANT OPTION")):
                if names := [name for name in _ALL if privileges.get(name) is grantable]:
                    yield f"GRANT {_listed(names)} ON {target} TO {self._role(grantee)}{option};"
            if grantor != owner:
                yield "RESET SESSION AUTHORIZATION;"

    def _role(self, grantee: str | None) -> str:
        return "PUBLIC" if grantee is None else self._name(grantee)

    def _properties(self, target: str) -> Iterator[str]:
        if (limit := int(self.entry["connection_limit"])) != -1:
            yield f"ALTER {target} CONNECTION LIMIT = {limit};"
        if self.entry["is_template"]:
            yield f"ALTER {target} IS_TEMPLATE = true;"
        for setting in self.entry["settings"]:
            whose = target if setting["role"] is None else f"ROLE {self._name(setting['role'])} IN {target}"
            for entry in setting["config"]:
                name = entry.partition("=")[0]
                yield f"ALTER {whose} {set_clause(entry).replace(identifier(name), self._name(name), 1)};"


def _listed(privileges: Sequence[str]) -> str:
    return "ALL" if len(privileges) == len(_ALL) else ",".join(privileges)


def _string(text: str) -> str:
    """A constant for ``standard_conforming_strings``."""
    return "'" + text.replace("'", "''") + "'"

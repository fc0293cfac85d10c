"""The load by a role that is no superuser.

That role loads the dump itself, and gives each object to its owner as far as it is a member of that owner.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from functools import cached_property
from typing import Any

from hasteward import RunFailed
from hasteward_sql.postgresql.facts.encoding import codec_of, decoded, encoded, printable
from hasteward_sql.postgresql.facts.errors import sqlstate, what_to_provide
from hasteward_sql.postgresql.facts.quoting import do_block, identifier, literal
from hasteward_sql.postgresql.facts.statements import NAME, Edit, Part, parts, unquoted
from hasteward_sql.postgresql.restore.attempts import AttemptedContent, procedure
from hasteward_sql.postgresql.restore.database import DatabaseLoader
from hasteward_sql.postgresql.restore.load_triggers import widening
from hasteward_sql.postgresql.restore.search_path import ApplicationPath
from hasteward_sql.postgresql.restore.sql import create_database, prepare_database, unconverted

#: A superuser alone may name the first and the last two, even with NO.
_ATTRIBUTES = re.compile(
    rb"WITH (?:NO)?SUPERUSER( \w*INHERIT \w*CREATEROLE \w*CREATEDB \w*LOGIN) \w*REPLICATION \w*BYPASSRLS"
)
_OWNER = re.compile(
    rb"(?:ALTER .* OWNER TO (%s);|ALTER DEFAULT PRIVILEGES FOR ROLE (%s) .*)\n" % (NAME, NAME), re.DOTALL
)
#: up to PostgreSQL 14 it belongs to the bootstrap superuser, in the new database too
_OF_PUBLIC = b"ALTER SCHEMA public OWNER TO "
#: The new owner of an object needs CREATE on its schema, and that of a publication on the database; the
#: privileges come later. Nobody else can connect meanwhile, or sees it before the commit.
_OPEN = b"""
SELECT string_agg(format('GRANT CREATE ON %s TO PUBLIC;', what), '') AS open,
 string_agg(format('REVOKE CREATE ON %s FROM PUBLIC;', what), '') AS close
FROM (SELECT format('SCHEMA %I', nspname) FROM pg_namespace WHERE nspname !~ '^pg_'
  AND pg_has_role(nspowner, 'USAGE') AND NOT has_schema_privilege('public', oid, 'CREATE')
 UNION ALL SELECT format('DATABASE %I', datname) FROM pg_database WHERE datname = current_database()
  AND pg_has_role(datdba, 'USAGE') AND NOT has_database_privilege('public', oid, 'CREATE')
  AND EXISTS (SELECT FROM pg_publication)) closed(what) \\gset
\\if :{?open}
:open
\\endif
"""
_CLOSE = b"\\if :{?close}\n:close\n\\endif\n"
_FOR_SUPERUSERS = ("SET session_replication_role", "RESET session_replication_role", "SELECT set_config(")
#: the class of SQLSTATE for what is denied, missing or there already
_OF_OBJECTS = ("42", "3F", "2F")


def owner_in(statement: bytes) -> str:
    """The role whose rights this statement of the section ``rights`` needs; "" if it names none."""
    found = None if statement.startswith(_OF_PUBLIC) else _OWNER.fullmatch(statement)
    return printable(decoded(unquoted(found[1] or found[2])[0])) if found else ""


def role_script(stored: bytes) -> bytes:
    """The section of a role without the attributes that only a superuser may name."""
    return _ATTRIBUTES.sub(rb"WITH\1", stored)


def _beside_provider(statement: bytes) -> bytes:
    """An extension that the provider has created for us is not ours to comment on, and has its schema."""
    if statement.startswith(b"CREATE SCHEMA "):
        return statement.replace(b"SCHEMA", b"SCHEMA IF NOT EXISTS", 1)
    return b"" if statement.startswith(b"COMMENT ON EXTENSION ") else statement


class OwnedDatabase(DatabaseLoader):
    """Loaded as the login itself. It can create no event trigger, so edits set the search path."""

    @property
    def resumed(self) -> bytes:
        """As in `content.Database`."""
        return procedure(denied=True) if self._target.leave_out else b""

    @cached_property
    def _attempted(self) -> AttemptedContent:
        return AttemptedContent()

    @property
    def widen(self) -> bytes:
        """The statement that sets the search path of the application, in the encoding of the dump."""
        return do_block(widening(self.item).encode(codec_of(self.item.entry["encoding"]), "replace"))

    def _combined_edit(self) -> Edit:
        edit = super()._combined_edit() or bytes
        return ApplicationPath(edit, self.widen) if self.item.may_have("functions") else edit

    def _edits(self) -> Iterator[Edit]:
        yield from super()._edits()
        yield _beside_provider
        if self._target.leave_out:
            yield self._attempted

    def create(self, *, rows: bool = True) -> None:  # noqa: ARG002  only a scratch server has no rows
        """Create the empty database."""
        item, login = self.item, self._destination.login
        script = create_database(item, self._context.run.id, self._destination.server.major, login.user)
        script += prepare_database(login, item, leave_out=self._target.leave_out)
        self.begun = True
        with self._alone():
            self._script(script, f"creating {item.name}")

    def with_hint(self, error: RunFailed) -> RunFailed:
        """The failure of the content, with what helps if an object could not be created."""
        hint = f"--force leaves out what {self._destination.login.user} cannot create"
        if self._target.leave_out:
            hint = (
                "no table is left out, nor its row security: have a superuser provide what it needs,"
                " or restore other tables one by one with --table"
            )
        known = error.hint or what_to_provide(error.message, "")
        if known or not sqlstate(error.message).startswith(_OF_OBJECTS):
            return error
        return RunFailed(error.message, hint=hint, code=error.code)

    def _rights(self, section: bytes, edit: Edit) -> bytes:
        """The login has loaded the content, and so may grant on all of it."""
        self._attempted.end()
        lines, opening, closing = [], _OPEN, _CLOSE
        for part, statement in parts([section]):
            text, owner = decoded(statement), owner_in(statement)
            if (
                part is not Part.STATEMENT
                or owner in self._target.foreign
                or text.startswith(_FOR_SUPERUSERS)
            ):
                continue
            if text == "BEGIN;\n":
                lines.append(opening)
                opening = b""
            elif text.startswith(("GRANT ", "REVOKE ")):
                lines.append(closing)
                closing = b""
            if not owner and text.startswith(("ALTER ", "DO ", "GRANT ", "REVOKE ", "SET LOCAL ")):
                body = f"BEGIN {text} EXCEPTION WHEN insufficient_privilege THEN NULL; END"
                text = f"DO {literal(body)};\n"
            lines.append(edit(encoded(text)))
        return b"".join([*lines, closing])

    def last_steps(self, findings: Mapping[str, Any]) -> str:  # noqa: ARG002  no trigger has found anything
        """Do what needs a session of its own, and return the script for the rest."""
        self._switch_off()
        self._analyse()
        alter = f"ALTER DATABASE {identifier(self.item.loaded_as)}"
        script = self.rights() + unconverted(self._destination.login) + self.comparison()
        # from here on we cannot connect to it either
        return (
            f"{script}{alter} CONNECTION LIMIT 0;\n{alter} OWNER TO {identifier(self.item.entry['owner'])};\n"
        )

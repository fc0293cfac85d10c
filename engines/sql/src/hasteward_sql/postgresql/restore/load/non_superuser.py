"""Loads a database with a login that is not a superuser.

The login replays the dump itself, and gives each object to its owner if it is a member of that role.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from functools import cached_property
from typing import Any

from hasteward import RunFailed
from hasteward_sql.postgresql.facts.encoding import codec_of, decoded, encoded, printable
from hasteward_sql.postgresql.facts.errors import sqlstate, what_to_provide
from hasteward_sql.postgresql.facts.outside import is_wrapper
from hasteward_sql.postgresql.facts.quoting import do_block, identifier, literal
from hasteward_sql.postgresql.facts.statements import NAME, Edit, Part, parts, unquoted
from hasteward_sql.postgresql.restore.edits.search_path import ApplicationPath
from hasteward_sql.postgresql.restore.load.database import DatabaseLoader
from hasteward_sql.postgresql.restore.scripts import copies
from hasteward_sql.postgresql.restore.scripts.attempts import (
    AttemptedContent,
    Notes,
    parse_report,
    procedure,
    report,
)
from hasteward_sql.postgresql.restore.scripts.databases import (
    create_database,
    disable_encoding_conversion,
    prepare_database,
)
from hasteward_sql.postgresql.restore.scripts.load_triggers import widening

_OWNER = re.compile(
    rb"(?:ALTER .* OWNER TO (%s);|ALTER DEFAULT PRIVILEGES FOR ROLE (%s) .*)\n" % (NAME, NAME), re.DOTALL
)
#: Up to PostgreSQL 14, the schema public belongs to the bootstrap superuser, in the new database too.
_PUBLIC_SCHEMA_OWNER = b"ALTER SCHEMA public OWNER TO "
#: Grants CREATE to PUBLIC briefly. The new owner of an object needs it on the schema (of a publication, on
#: the database), and privileges are restored later. Nobody else can connect, or sees it before the commit.
_GRANT_CREATE = b"""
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
_REVOKE_CREATE = b"\\if :{?close}\n:close\n\\endif\n"
_FOR_SUPERUSERS = ("SET session_replication_role", "RESET session_replication_role", "SELECT set_config(")
#: The SQLSTATE classes for an object that is denied, missing or a duplicate.
_OBJECT_ERRORS = ("42", "3F", "2F")


def owner_in(statement: bytes) -> str:
    """Return the role in ``ALTER ... OWNER TO role;`` or ``ALTER DEFAULT PRIVILEGES FOR ROLE role ...``.

    Only a member of that role can run the statement. Returns "" for other statements, and for the schema
    public, which may belong to the bootstrap superuser anyway.
    """
    if statement.startswith(_PUBLIC_SCHEMA_OWNER):
        return ""
    match = _OWNER.fullmatch(statement)
    if not match:
        return ""
    role = unquoted(match[1] or match[2])[0]
    return printable(decoded(role))


def _tolerate_provider_extensions(statement: bytes) -> bytes:
    """Adapt a statement of the dump to extensions that the provider has already installed.

    The schema of such an extension exists, and the login may not comment on the extension.
    """
    if statement.startswith(b"CREATE SCHEMA "):
        return statement.replace(b"SCHEMA", b"SCHEMA IF NOT EXISTS", 1)
    return b"" if statement.startswith(b"COMMENT ON EXTENSION ") else statement


class NonSuperuserLoader(DatabaseLoader):
    """Loads a database as a login that is not a superuser.

    Such a login cannot create event triggers, so the search path is set by editing the dump's statements.
    """

    @property
    def resumed(self) -> bytes:
        """The SQL that a later session needs first: the temporary procedure for statements that may fail."""
        return procedure(denied=True) if self._target.leave_out else b""

    @cached_property
    def _attempted(self) -> AttemptedContent:
        """The edit that lets statements fail if the login is denied their objects."""
        return AttemptedContent()

    @property
    def widen(self) -> bytes:
        """The statement that sets the search path of the application, in the encoding of the dump."""
        return do_block(widening(self.item).encode(codec_of(self.item.entry["encoding"]), "replace"))

    def _combined_edit(self) -> Edit:
        """Return one function that applies all edits to a statement of the dump.

        If the dump may have functions, it also sets the application's search path before statements that call
        them. A superuser's load does that with event triggers, which this login cannot create.
        """
        edit = super()._combined_edit() or bytes
        return ApplicationPath(edit, self.widen) if self.item.may_have("functions") else edit

    def _edits(self) -> Iterator[Edit]:
        """Yield the usual edits of the dump's statements, then the edits that a non-superuser needs."""
        yield from super()._edits()
        yield _tolerate_provider_extensions
        if self._target.leave_out:
            yield self._attempted
        if self._may_refresh_from_outside:
            yield copies.attempt_refresh

    @property
    def _may_refresh_from_outside(self) -> bool:
        """Whether the dump of a copy may refresh a materialized view from something that is switched off."""
        reaches_outside = any(is_wrapper(row["name"]) for row in self.item.entry["extensions"])
        return self.item.copy and reaches_outside and self.item.may_have("materialized_views")

    @property
    def session_report(self) -> str:
        """The usual statements that end a session of the load, and one for the views that stay empty."""
        return super().session_report + self._views_report

    @property
    def _views_report(self) -> str:
        return report(self._views_tag, Notes.OFF) if self._may_refresh_from_outside else ""

    @property
    def _views_tag(self) -> str:
        return f"{self.item.new_name} off"

    def comparison(self) -> str:
        """Return the usual script. A database that is filled in place has no other end of its session."""
        return super().comparison() + self._views_report

    def _take_report(self, output: str) -> None:
        """Collect the usual notes from a session's `output`, and the views that stay empty in a copy."""
        super()._take_report(output)
        if f"<{self._views_tag} " in output:
            self._off += [
                copies.start_view(self.name, view) for view in parse_report(output, self._views_tag)
            ]

    def creation_script(self) -> str:
        """Return the script that creates the empty database, which the login owns meanwhile."""
        item = self.item
        login = self._destination.login
        script = create_database(item, self._context.run.id, self._destination.server.major, login.user)
        return script + prepare_database(login, item, leave_out=self._target.leave_out)

    def preparation_script(self, *, rows: bool) -> str:  # noqa: ARG002  it installs no triggers
        """Return no script: the dump itself creates the extensions."""
        return ""

    def with_hint(self, error: RunFailed) -> RunFailed:
        """Return `error` with a hint if an object was denied or missing, unless a better hint applies."""
        hint = f"--force leaves out what {self._destination.login.user} cannot create"
        if self._target.leave_out:
            hint = (
                "no table is left out, nor its row security: have a superuser provide what it needs,"
                " or restore other tables one by one with --table"
            )
        better_hint = error.hint or what_to_provide(error.message, "")
        if better_hint or not sqlstate(error.message).startswith(_OBJECT_ERRORS):
            return error
        error.hint = hint
        return error

    def _edit_privileges(self, section: bytes, edit: Edit) -> bytes:
        """Rewrite the SQL of owners and privileges (`section`) for a non-superuser, and apply `edit` to it.

        Statements for superusers, and for owners that the login is no member of, are dropped. A new owner
        needs CREATE on the schema, so PUBLIC has it while owners change: from the first BEGIN to the first
        GRANT or REVOKE. A denied grant is ignored, because it cannot concern an object that the login loaded.
        """
        # The dump has been sent by now. This raises if it ended within a statement.
        self._attempted.end()
        lines = []
        pending_grant = _GRANT_CREATE
        pending_revoke = _REVOKE_CREATE
        for part, statement in parts([section]):
            text = decoded(statement)
            owner = owner_in(statement)
            if (
                part is not Part.STATEMENT
                or owner in self._target.foreign
                or text.startswith(_FOR_SUPERUSERS)
            ):
                continue
            if text == "BEGIN;\n":
                lines.append(pending_grant)
                pending_grant = b""
            elif text.startswith(("GRANT ", "REVOKE ")):
                lines.append(pending_revoke)
                pending_revoke = b""
            if not owner and text.startswith(("ALTER ", "DO ", "GRANT ", "REVOKE ", "SET LOCAL ")):
                body = f"BEGIN {text} EXCEPTION WHEN insufficient_privilege THEN NULL; END"
                text = f"DO {literal(body)};\n"
            lines.append(edit(encoded(text)))
        return b"".join([*lines, pending_revoke])

    def last_steps(self, findings: Mapping[str, Any]) -> str:  # noqa: ARG002  no trigger has found anything
        """Run ANALYZE if needed. Return the script that finishes the database.

        The script restores the privileges, compares the object counts, and hands the database to its owner.
        """
        self._analyse()
        alter = f"ALTER DATABASE {identifier(self.item.loaded_as)}"
        script = self.rights() + disable_encoding_conversion(self._destination.login) + self.comparison()
        # The connection limit comes last, because it locks out this login too.
        return (
            f"{script}{alter} CONNECTION LIMIT 0;\n{alter} OWNER TO {identifier(self.item.entry['owner'])};\n"
        )

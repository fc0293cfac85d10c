"""Lets a load go on without the indexes, constraints and views that cannot be created. Pure.

Each such statement runs in a DO block, in the same session and with the same privileges as otherwise. If it
fails, the session notes its number and the error. Its SQL stays here, because a session's report is short.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, field

from hasteward import SkippedObject, Unproven
from hasteward_sql.postgresql.facts.encoding import codec_of, decoded
from hasteward_sql.postgresql.facts.errors import DENIED_OR_MISSING, SERVER_TROUBLE, without_values
from hasteward_sql.postgresql.facts.optional_objects import (
    ObjectKind,
    ObjectName,
    OptionalObject,
    altered_objects,
    created_object,
    granted_relation,
)
from hasteward_sql.postgresql.facts.quoting import byte_literal, do_block
from hasteward_sql.postgresql.facts.statements import NAME, is_unfinished
from hasteward_sql.postgresql.restore.scripts import attempts
from hasteward_sql.postgresql.restore.scripts.load_triggers import STATEMENT

#: Past this length of the notes the error texts are left out, so that many more numbers fit.
_TEXT_BYTES = 10_000
_NOTE_FAILURE = attempts.note(
    f"number || ' ' || sqlstate || ' ' || CASE WHEN octet_length({attempts.SKIPS}) < {_TEXT_BYTES}"
    " THEN left(translate(sqlerrm, chr(10), ' '), 300) ELSE '' END",
    attempts.Notes.SKIPS,
)
_FAILURE = re.compile(r"(\d+) (\w{5}) (.*)")
#: OTHERS does not catch a cancel or a timeout. An error is raised anew, without the statement as its context.
_ATTEMPT = (
    "DECLARE number int := %(number)d; statement text := %(statement)s; BEGIN"
    f" PERFORM pg_catalog.set_config('{STATEMENT}', statement, true); EXECUTE statement;"
    " EXCEPTION %(harmless)s WHEN OTHERS OR assert_failure THEN"
    f" IF sqlstate ~ '{SERVER_TROUBLE}' THEN RAISE USING ERRCODE = sqlstate, MESSAGE = sqlerrm; END IF;"
    f" {_NOTE_FAILURE} %(cleanup)s END"
).encode()
_CHECK = re.compile(rb"\n    ADD CONSTRAINT %s CHECK " % NAME)
_NEVER_READ = b" WHERE 'this view was skipped by a restore'::text::boolean"


@dataclass(slots=True)
class _Attempt:
    """An object with the statement that creates it."""

    number: int
    subject: OptionalObject
    statement: bytes
    leaves_placeholder: bool = False


@dataclass(frozen=True, slots=True)
class _Addition:
    """A comment, a grant or the like, with the numbers of the objects that it `needs`."""

    statement: bytes
    needs: set[int]


@dataclass(slots=True)
class Omissions:
    """The objects that failed. `left_out` are warnings about those that only needed more privileges."""

    skipped: list[SkippedObject] = field(default_factory=list)
    left_out: list[str] = field(default_factory=list)


class ObjectSkipper:
    """Lets the indexes, constraints and views of one database fail, and collects those that did."""

    def __init__(self, database: str, encoding: str, *, leave_out: bool) -> None:
        """`encoding` is the dump's. With `leave_out`, the load also omits what its login may not create.

        The statements then pass through `attempts.AttemptedContent` next.
        """
        self._database = database
        self._codec = codec_of(encoding)
        self._leave_out = leave_out
        self._attempts: list[_Attempt] = []
        self._additions: list[_Addition] = []
        self._by_name: dict[ObjectName, _Attempt] = {}
        self._unfinished = b""
        #: The notes of all sessions so far.
        self.failures: list[str] = []

    def edit_content(self, text: bytes) -> bytes:
        """Return the next statement of the dump, rewritten so that a broken object does not stop the load.

        A statement that creates an index, constraint or view may fail. One that refers to such an object runs
        only if the object exists. An unfinished statement (a view's rule) is held back until its rest
        arrives.
        """
        statement = self._unfinished + text
        self._unfinished = b""
        subject = created_object(statement)
        needed = [name for name in altered_objects(statement) if name in self._by_name]
        if needed and is_unfinished(statement):
            self._unfinished = statement
            return b""
        if needed:
            self._additions.append(_Addition(statement, {self._by_name[name].number for name in needed}))
        if subject:
            return _only_if_exist(needed, self._attempt(subject, statement))
        if needed and self._leave_out:
            statement = attempts.attempt(statement, attempts.label_of(statement))
        return _only_if_exist(needed, statement)

    def edit_right(self, statement: bytes) -> bytes:
        """Return a statement about owners or privileges, wrapped to tolerate a view that was skipped.

        A statement about a view is also saved, to be shown with the view's SQL if that fails. It comes from
        the ``rights`` section, which is in UTF-8, whereas the saved names are in the dump's encoding.
        """
        name = granted_relation(statement)
        if name is None:
            return statement
        view = self._by_name.get(
            ObjectName(self._in_dump_encoding(name.schema), self._in_dump_encoding(name.name))
        )
        if view is None:
            return statement
        self._additions.append(_Addition(self._in_dump_encoding(statement), {view.number}))
        return _ignoring(b"undefined_table", statement)

    def _in_dump_encoding(self, text: bytes) -> bytes:
        """Convert UTF-8 `text` to the encoding of the dump."""
        return text if self._codec == "utf-8" else decoded(text).encode(self._codec, "replace")

    def _attempt(self, subject: OptionalObject, statement: bytes) -> bytes:
        """Register an optional object, and return a DO block that creates it or notes why that failed."""
        attempt = _Attempt(len(self._attempts), subject, statement)
        cleanup = b""
        if subject.kind is ObjectKind.VIEW and subject.name in self._by_name:
            # pg_dump has created a placeholder for this view earlier, and now replaces it.
            attempt.leaves_placeholder = True
            cleanup = _disable_placeholder(self._by_name[subject.name])
        elif subject.kind is not ObjectKind.REFRESH:
            self._by_name[subject.name] = attempt
            if re.search(rb" (?:PRIMARY KEY|UNIQUE|EXCLUDE) ", statement):
                # Such a constraint also creates an index of the same name.
                self._by_name[subject.name.relation] = attempt
        values = {
            b"number": attempt.number,
            b"statement": byte_literal(statement.rstrip()),
            # A postponed CHECK may be there already: a partition gets it from its parent.
            b"harmless": b"WHEN duplicate_object THEN NULL;" if _CHECK.search(statement) else b"",
            b"cleanup": cleanup,
        }
        self._attempts.append(attempt)
        return do_block(_ATTEMPT % values)

    def end(self) -> None:
        """Raise Unproven if the dump ended in the middle of a statement, which was therefore never sent."""
        if self._unfinished:
            raise Unproven("the dump ends within a statement", code="proof.short")

    def failed_statements(self) -> list[str]:
        """Return the statements that have failed so far."""
        # A session reports a failure as "NUMBER SQLSTATE message".
        numbers = {failure.partition(" ")[0] for failure in self.failures}
        failed = (attempt for attempt in self._attempts if str(attempt.number) in numbers)
        return [attempt.statement.decode(self._codec, "replace") for attempt in failed]

    def omissions(self, notes: Sequence[str]) -> Omissions:
        """Return the objects that could not be created, in the order of the dump.

        The sessions report each failure as ``NUMBER SQLSTATE message``. `notes` say what else was left out
        for lack of privileges; an object that only failed as a result counts as `left_out`, not as `skipped`.
        """
        errors: dict[int, tuple[str, str]] = {}
        is_complete = True
        for failure in self.failures:
            match = _FAILURE.fullmatch(failure)
            if match and int(match[1]) < len(self._attempts):
                errors[int(match[1])] = (match[2], match[3])
            else:
                is_complete = False
        lacks_privileges = self._leave_out and any(note.startswith("CREATE ") for note in notes)
        omissions = Omissions()
        scripts = self._scripts(set(errors))
        for number, (state, message) in sorted(errors.items()):
            skipped = self._describe(self._attempts[number], without_values(state, message), scripts[number])
            follows_skipped = any(earlier.name in skipped.sql for earlier in omissions.skipped)
            if lacks_privileges and state in DENIED_OR_MISSING and not follows_skipped:
                omissions.left_out.append(f"{skipped.kind} {skipped.name}: {skipped.reason}")
            else:
                omissions.skipped.append(skipped)
        if not is_complete:
            reason = "the server's list is incomplete; compare the database with `hasteward export`"
            omissions.skipped.append(SkippedObject(self._database, "objects", "of unknown names", reason, ""))
        return omissions

    def _scripts(self, failed: set[int]) -> dict[int, bytes]:
        """Return the SQL with which a user can create each `failed` object later, by the object's number.

        A comment or grant is appended to the last failed object that it needs.
        """
        scripts = {number: self._attempts[number].statement for number in failed}
        for addition in self._additions:
            if missing := addition.needs & failed:
                scripts[max(missing)] += addition.statement
        return scripts

    def _describe(self, attempt: _Attempt, reason: str, sql: bytes) -> SkippedObject:
        """Return the result's entry for an object that could not be created."""
        if attempt.leaves_placeholder:
            reason += "; a placeholder has its name, and fails when it is read"
        return SkippedObject(
            database=self._database,
            kind=str(attempt.subject.kind),
            name=bytes(attempt.subject.name).decode(self._codec, "replace"),
            reason=reason,
            sql=sql.decode(self._codec, "replace").rstrip(),
        )


def _disable_placeholder(placeholder: _Attempt) -> bytes:
    """Return SQL that makes the placeholder of a skipped view fail when it is read.

    For a view that needs a primary key, pg_dump first creates a placeholder, which returns one row of NULLs.
    It is not dropped, because that could take triggers and policies along.
    """
    definition = placeholder.statement.removeprefix(b"CREATE ").removesuffix(b";\n")
    return _only_if_exist([placeholder.subject.name], b"CREATE OR REPLACE " + definition + _NEVER_READ)


def _only_if_exist(names: Sequence[ObjectName], statement: bytes) -> bytes:
    """Wrap `statement` so that it does nothing unless all the objects in `names` exist."""
    if not names:
        return statement
    if names[0].table:  # A constraint, which to_regclass cannot look up.
        return _ignoring(b"undefined_object", statement)
    conditions = [b"pg_catalog.to_regclass(%s) IS NOT NULL" % byte_literal(bytes(name)) for name in names]
    all_exist = b" AND ".join(conditions)
    return do_block(b"BEGIN IF %s THEN EXECUTE %s; END IF; END" % (all_exist, byte_literal(statement)))


def _ignoring(error: bytes, statement: bytes) -> bytes:
    """Wrap `statement` in a DO block that ignores the PL/pgSQL condition `error`."""
    return do_block(b"BEGIN EXECUTE %s; EXCEPTION WHEN %s THEN NULL; END" % (byte_literal(statement), error))

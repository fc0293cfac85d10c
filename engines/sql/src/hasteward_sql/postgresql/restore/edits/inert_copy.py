"""Rewrites the dump of a copy, so that nothing in it runs by itself or reaches outside. Pure.

`facts.outside` lists these things. They are changed on their way to the server, so that neither the load nor
what a killed run leaves ever has them switched on, or has the passwords of the original.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from functools import partial
from typing import Final, assert_never

from hasteward_sql.postgresql.facts.encoding import codec_of
from hasteward_sql.postgresql.facts.options import options_of, with_options
from hasteward_sql.postgresql.facts.outside import CHANNELS, CRON_JOBS, Channel, Definition, JobTable
from hasteward_sql.postgresql.facts.passwords import (
    REMOVED,
    code_without_passwords,
    field_without_passwords,
    without_password,
)
from hasteward_sql.postgresql.facts.quoting import STRING, identifier, literal, unquote
from hasteward_sql.postgresql.facts.statements import NAME, QUALIFIED, Row, RowEdit, masked
from hasteward_sql.postgresql.names import NAME_BYTES
from hasteward_sql.postgresql.restore.scripts.attempts import label_of

#: The file that a table of file_fdw reads in a copy. The server's error shows its name.
NO_FILE: Final = "/off_in_this_copy"

_STRING = STRING.encode()
_NULL = b"\\N"
_PATTERNS = {
    Definition.SUBSCRIPTION: rb"CREATE SUBSCRIPTION (%s) (?:CONNECTION (E?%s))?" % (NAME, _STRING),
    Definition.WRAPPER: rb"CREATE FOREIGN DATA WRAPPER (%s)( HANDLER %s)?" % (NAME, QUALIFIED),
    Definition.SERVER: rb"CREATE SERVER (%s)" % NAME,
    Definition.USER_MAPPING: rb"CREATE USER MAPPING FOR %s SERVER (%s)" % (NAME, NAME),
    Definition.FOREIGN_TABLE: rb"CREATE FOREIGN TABLE (%s)" % QUALIFIED,
    Definition.LOGIN_TRIGGER: rb"CREATE EVENT TRIGGER (%s) ON login\s" % NAME,
    Definition.WEBHOOK: rb"CREATE (?:CONSTRAINT )?TRIGGER (%s) (?:%s[ ,]+)+?ON (%s) "
    % (NAME, NAME, QUALIFIED),
}
_DEFINITIONS = [(kind, re.compile(_PATTERNS[kind])) for channel in CHANNELS for kind in channel.definitions]
_SLOT = re.compile(rb"slot_name = (?:E?%s|NONE)" % _STRING)
_SECRET_OPTION = re.compile(
    rb"(?i)passw(?!ord_required)|pwd|secret|token|credential|(?:api|access|private|sa|account)_?key"
)
#: A trigger's argument that leads to another server.
_ADDRESS_ARGUMENT = re.compile(rb" EXECUTE (?:FUNCTION|PROCEDURE) .*(?:\w://|\b(?:host|dbname)=)", re.DOTALL)
#: pg_dump writes this after a trigger that is not simply enabled.
_TRIGGER_STATE = re.compile(
    rb"ALTER (?:EVENT TRIGGER (?P<event>%s) |(?:FOREIGN )?TABLE (?P<table>%s) )"
    rb"(?P<state>DISABLE|ENABLE(?: ALWAYS| REPLICA)?)(?: TRIGGER (?P<name>%s))?;\n" % (NAME, QUALIFIED, NAME)
)
#: These hold the user's data, or decide which rows fit.
_ABOUT_DATA = re.compile(
    rb"COPY |SELECT |(?:CREATE|ALTER) (?:UNLOGGED |UNIQUE )?(?:TABLE|INDEX|TYPE|DOMAIN) "
)


class InertCopy:
    """An `Edit` for the dump of a copy, with `rows` for the tables of schedulers.

    `lines` says what it has switched off, and how to switch that on.
    """

    def __init__(self, database: str, *, dumped_as: str, encoding: str, job: str) -> None:
        """`database` is the copy of `dumped_as`. `job`, the run's start time, makes new names unique."""
        self._database = database
        self._dumped_as = dumped_as
        self._codec = codec_of(encoding)
        self._job = job
        #: What is off, with the way to switch it on.
        self._off: dict[str, str] = {}
        #: The keys of the stopped jobs.
        self._jobs: dict[tuple[str, JobTable, str], list[str]] = {}
        #: The disabled triggers by table and name, with their keys in `_off`. An event trigger has no table.
        self._triggers: dict[tuple[bytes, bytes], str] = {}
        self._label = b""

    @property
    def lines(self) -> list[str]:
        """The result's line for each thing that is off. None has a password."""
        off = {**self._off, **dict(self._stopped_jobs())}
        return [f"{what}: {how}" for what, how in off.items()]

    def __call__(self, statement: bytes) -> bytes:
        """Return what the copy gets instead of a `statement` of the dump."""
        if statement.startswith((b"CREATE ", b"COMMENT ")):
            # The body of a function or a rule may follow in several pieces.
            self._label = label_of(statement[:200]).removeprefix(b"CREATE ")
        for kind, pattern in _DEFINITIONS:
            if match := pattern.match(statement):
                return self._change(kind)(match)
        if state := _TRIGGER_STATE.fullmatch(statement):
            return self._keep_disabled(state)
        return statement if _ABOUT_DATA.match(statement) else self._code_without_passwords(statement)

    def _change(self, kind: Definition) -> Callable[[re.Match[bytes]], bytes]:
        """Return the method that rewrites a definition of this `kind`."""
        match kind:
            case Definition.SUBSCRIPTION:
                change = self._subscription
            case Definition.WRAPPER:
                change = self._wrapper
            case Definition.SERVER:
                change = self._server
            case Definition.USER_MAPPING:
                change = self._user_mapping
            case Definition.FOREIGN_TABLE:
                change = self._foreign_table
            case Definition.LOGIN_TRIGGER:
                change = self._login_trigger
            case Definition.WEBHOOK:
                change = self._webhook
            case _:
                assert_never(kind)
        return change

    def _text(self, sql: bytes) -> str:
        return sql.decode(self._codec, "replace")

    def _note(self, what: bytes, how: bytes) -> str:
        """Note that `what` is off, and `how` it is switched on. Return its key in `_off`."""
        key = f"{self._text(what)} in {self._database}"
        self._off[key] = self._text(how)
        return key

    def _subscription(self, match: re.Match[bytes]) -> bytes:
        """Take its slot and its password from a subscription, which a dump creates disabled.

        With the original's slot, enabling it would consume the original's changes, and dropping it would drop
        that slot.
        """
        name = unquote(self._text(match[1]))
        slot = literal(re.sub("[^a-z0-9]", "_", f"copy_{self._job}_{name}".lower())[:NAME_BYTES])
        alter = f"ALTER SUBSCRIPTION {identifier(name)}"
        steps = [f"SET (slot_name = {slot})", "ENABLE", "REFRESH PUBLICATION WITH (copy_data = false)"]
        head = match[0]
        if match[2] and without_password(match[2]) != match[2]:
            head = head.removesuffix(match[2]) + without_password(match[2])
            steps.insert(0, "CONNECTION '...'")
        what = (
            f"subscription {name} in {self._database}, after"
            f" SELECT pg_create_logical_replication_slot({slot}, 'pgoutput') on its publisher"
        )
        self._off[what] = " ".join(f"{alter} {step};" for step in steps)
        return head + _SLOT.sub(b"slot_name = NONE", match.string[match.end() :])

    def _wrapper(self, match: re.Match[bytes]) -> bytes:
        """Take its handler from a wrapper that no extension has made, because it may be of any kind."""
        statement = match.string
        if match[2]:
            start = b"ALTER FOREIGN DATA WRAPPER %s%s;" % match.group(1, 2)
            self._note(b"foreign-data wrapper " + match[1], start)
            statement = statement[: match.start(2)] + statement[match.end(2) :]
        return self._options_without_secrets(statement, b"FOREIGN DATA WRAPPER " + match[1], without_password)

    def _server(self, match: re.Match[bytes]) -> bytes:
        return self._options_without_secrets(match.string, b"SERVER " + match[1], without_password)

    def _user_mapping(self, match: re.Match[bytes]) -> bytes:
        """Leave out a user mapping. Without its password, it might still get in, as by peer or by trust."""
        shown = (
            b"%s %s" % (name, value if name in {b'"user"', b"username", b"password_required"} else b"'...'")
            for name, value in options_of(match.string).items()
        )
        options = b", ".join(shown)
        key = f"foreign server {self._text(match[1])} in {self._database}"
        start = self._text(b"%s OPTIONS (%s);" % (match[0], options) if options else match[0] + b";")
        self._off[key] = f"{self._off.get(key, '')} {start}".lstrip()
        return b""

    def _foreign_table(self, match: re.Match[bytes]) -> bytes:
        """Take its program or its file from a foreign table, which needs no user mapping for them."""
        statement = match.string
        options = options_of(statement)
        alter = b"ALTER FOREIGN TABLE " + match[1]
        if b"program" in options or b"filename" in options:
            # A command line can have a password in any form.
            has_program = options.pop(b"program", None)
            change = (
                b"DROP filename, ADD program '...'"
                if has_program
                else b"SET filename " + without_password(options[b"filename"])
            )
            self._note(b"foreign table " + match[1], b"%s OPTIONS (%s);" % (alter, change))
            statement = with_options(statement, options | {b"filename": literal(NO_FILE).encode()})
        return self._options_without_secrets(statement, b"FOREIGN TABLE " + match[1], code_without_passwords)

    def _options_without_secrets(
        self, statement: bytes, what: bytes, clean: Callable[[bytes], bytes]
    ) -> bytes:
        """Remove the values of secret options from the `statement` that creates `what`; `clean` the rest."""
        options = options_of(statement)
        cleaned = {
            name: b"'%s'" % REMOVED if _SECRET_OPTION.search(name) else clean(value)
            for name, value in options.items()
        }
        changes = [b"SET %s '...'" % name for name in options if cleaned[name] != options[name]]
        if not changes:
            return statement
        self._note(b"the password of " + what, b"ALTER %s OPTIONS (%s);" % (what, b", ".join(changes)))
        return with_options(statement, cleaned)

    def _login_trigger(self, match: re.Match[bytes]) -> bytes:
        """Disable an event trigger that would fire for every session, also for those of the load."""
        alter = b"ALTER EVENT TRIGGER " + match[1]
        self._triggers[b"", match[1]] = self._note(b"login trigger " + match[1], alter + b" ENABLE;")
        return match.string + alter + b" DISABLE;\n"

    def _webhook(self, match: re.Match[bytes]) -> bytes:
        """Disable a trigger whose arguments name another server. They may hold a token in any form."""
        statement = match.string
        call = masked(statement).rfind(b" EXECUTE ")
        if not _ADDRESS_ARGUMENT.match(statement, max(call, 0)):
            return statement
        name, table = match.group(1, 2)
        how = b"drop it, and create it as in the original"
        self._triggers[table, name] = self._note(b"trigger %s of %s" % (name, table), how)
        without_arguments = statement[: masked(statement).rindex(b"(")] + b"();\n"
        return without_arguments + b"ALTER TABLE %s DISABLE TRIGGER %s;\n" % (table, name)

    def _keep_disabled(self, state: re.Match[bytes]) -> bytes:
        """Leave out a statement that sets the state of a trigger which was disabled here."""
        key = self._triggers.get((state["table"] or b"", state["event"] or state["name"]))
        if key is None:
            return state.string
        if state["event"] and state["state"] == b"DISABLE":
            del self._off[key]
        elif state["event"]:
            self._off[key] = self._text(state.string).strip()
        return b""

    def _code_without_passwords(self, statement: bytes) -> bytes:
        """Remove the passwords from a function, a view or a comment, which every role can read."""
        cleaned = code_without_passwords(statement)
        if cleaned != statement:
            self._note(b"the password in " + self._label, b"create it as in the original")
        return cleaned

    def rows(self, table: bytes) -> RowEdit | None:
        """Return the edit for the rows of `table`; None unless it is a scheduler's."""
        for channel in CHANNELS:
            for jobs in channel.tables:
                if re.fullmatch(jobs.name, table):
                    return partial(self._stop_job, channel, jobs, table)
        return None

    def _stop_job(self, channel: Channel, jobs: JobTable, table: bytes, row: Row) -> None:
        """Switch off the job in a `row` of `table`, and remove its passwords."""
        if jobs.switch and not {jobs.key, jobs.switch} <= row.keys():
            return  # a user's table of the same name
        for column, value in row.items():
            is_secret = column in jobs.secrets and value != _NULL
            row[column] = REMOVED if is_secret else field_without_passwords(value)
            if row[column] != value:
                self._note(b"the passwords of " + table, b"replace each '%s' in its rows" % REMOVED)
        if jobs is CRON_JOBS and row.get("database") == self._field(self._dumped_as):
            row["database"] = self._field(self._database)
        off = jobs.off.encode()
        if jobs.switch and row[jobs.switch] != off:
            row[jobs.switch] = off
            key = self._text(row[jobs.key]).replace("\\\\", "\\")
            stopped = self._jobs.setdefault((channel.title, jobs, self._text(table)), [])
            stopped.append(key if key.isdigit() else literal(key))

    def _field(self, name: str) -> bytes:
        """Return a database's `name` as COPY writes it."""
        return name.replace("\\", "\\\\").replace("\t", "\\t").encode(self._codec, "replace")

    def _stopped_jobs(self) -> Iterator[tuple[str, str]]:
        """Yield each scheduler whose jobs were stopped, with the SQL that starts those that were running."""
        for (title, jobs, table), keys in self._jobs.items():
            start = jobs.start.format(table=table, switch=jobs.switch, key=jobs.key, keys=", ".join(keys))
            yield f"{title} in {self._database}", start

"""The steps of loading one database: create it, replay its content, give it to its owners, and count."""

from __future__ import annotations

import contextlib
import re
import threading
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from itertools import chain
from typing import Any

from hasteward import (
    OBJECT_FAILED,
    Algorithm,
    EngineContext,
    Lack,
    LackKind,
    RunFailed,
    SkippedObject,
    StepDone,
    Warned,
    counted,
    some_of,
)
from hasteward_sql.formatting import some
from hasteward_sql.postgresql import sequences
from hasteward_sql.postgresql.collect.client import (
    LOAD_SETTINGS,
    NO_TRIGGERS,
    SETTINGS,
    feed_section,
    query,
    query_each,
    run_script,
)
from hasteward_sql.postgresql.facts.encoding import ANY_BYTES, codec_of, decoded, encoded, printable
from hasteward_sql.postgresql.facts.errors import (
    DENIED_OR_MISSING,
    is_privilege_error,
    reason_in,
    sqlstate,
    what_to_provide,
)
from hasteward_sql.postgresql.facts.excluded_rows import not_valid, on_partitions
from hasteward_sql.postgresql.facts.money import read_as_dumped
from hasteward_sql.postgresql.facts.obstacles import beyond_load_role
from hasteward_sql.postgresql.facts.ownership import normalized_rights
from hasteward_sql.postgresql.facts.quoting import connect, in_one_request
from hasteward_sql.postgresql.facts.statements import Edit, RowEdits, all_row_edits, edited
from hasteward_sql.postgresql.facts.table.links import links_in
from hasteward_sql.postgresql.facts.upgrade import Upgrade, lost_privileges
from hasteward_sql.postgresql.names import AIDS_TRIGGER
from hasteward_sql.postgresql.restore.edits.failed_object import ObjectLines
from hasteward_sql.postgresql.restore.edits.function_settings import FunctionSettings
from hasteward_sql.postgresql.restore.edits.inert_copy import InertCopy
from hasteward_sql.postgresql.restore.edits.own_server import OwnServer
from hasteward_sql.postgresql.restore.edits.postponed_checks import PostponedChecks
from hasteward_sql.postgresql.restore.edits.publications import Publications
from hasteward_sql.postgresql.restore.edits.skipped_objects import ObjectSkipper
from hasteward_sql.postgresql.restore.gates import SUPERUSER_HINT, disables_file_fdw
from hasteward_sql.postgresql.restore.load import counts
from hasteward_sql.postgresql.restore.load.content import SessionInput
from hasteward_sql.postgresql.restore.model import DatabaseRestore, PreparedRestore
from hasteward_sql.postgresql.restore.scripts import attempts, copies, timescale
from hasteward_sql.postgresql.restore.scripts.databases import (
    create_database,
    database_properties,
    disable_encoding_conversion,
    in_database,
    prepare_database,
    require_loading,
)
from hasteward_sql.postgresql.restore.scripts.load_triggers import (
    FINDINGS,
    RUN_CHECKS,
    UNPOPULATED,
    WIDEN,
    WRAPPERS_BACK,
    drop_triggers,
    enable_refresh,
    install_triggers,
    needs_helper_tables,
    refresh,
    remove_helpers,
)
from hasteward_sql.postgresql.restore.scripts.maintain_privilege import with_maintain
from hasteward_sql.postgresql.restore.scripts.replay import replay_command, unwrapped
from hasteward_sql.postgresql.restore.server.load_role import LoadRole, log_in
from hasteward_sql.postgresql.restore.server.swap import run_as_superuser

#: The scratch server can lock this many objects, in all its transactions together.
_LOCKABLE = 20_000
#: A session is silent while it builds an index. It gets one more stall timeout per this many bytes of work.
_PATIENCE = 256 * 1024 * 1024
#: Creating an empty database can take as long as so many bytes of work, because it may need a checkpoint.
_CREATION_WORK = _PATIENCE // 8
#: poll(2) cannot wait longer than 24 days
_MOST_PATIENCE_SECONDS = 7 * 24 * 3600
_LOAD_TRIGGER = re.compile(f"(?:CREATE|ALTER) EVENT TRIGGER {AIDS_TRIGGER}".encode())
_ASYNC_COMMIT = "SET synchronous_commit = off;\n"
_NEVER_SKIPPED = (
    "only indexes, constraints and views are skipped, and no table, function, trigger or policy that needs"
    " them; --table restores the tables one by one"
)
_ANALYZE_LOCAL_TABLES = """
SELECT pg_catalog.format('ANALYZE %s', c.oid::pg_catalog.regclass) FROM pg_catalog.pg_class c
 WHERE relkind IN ('r', 'p', 'm') AND NOT relisshared AND pg_catalog.pg_has_role(relowner, 'USAGE')
 AND NOT (relhassubclass AND EXISTS (SELECT FROM pg_catalog.pg_foreign_table)) \\gexec
"""
_NO_FINDINGS = {"checked": 0, "views": 0}


def with_longer_stall_timeout(context: EngineContext, work: int) -> EngineContext:
    """Return `context` with a stall timeout that grows with the bytes of `work`.

    A session prints nothing while it builds a large index, and must not be taken for stalled.
    """
    usual = context.tuning.stall_seconds
    stall = usual + min(usual * (work // _PATIENCE), _MOST_PATIENCE_SECONDS)
    return replace(context, tuning=replace(context.tuning, stall_seconds=stall))


def with_time_for(context: EngineContext, databases: Sequence[DatabaseLoader]) -> EngineContext:
    """Return `context` with a stall timeout for a script that may be silent while it works on `databases`."""
    return with_longer_stall_timeout(context, sum(max(each.size, _CREATION_WORK) for each in databases))


def _without_load_triggers(statement: bytes) -> bytes:
    """Return `statement`, or nothing if it defines one of the event triggers that hasteward uses for a load.

    The backup of a half-loaded database contains them, because pg_dump cannot leave them out.
    """
    return b"" if _LOAD_TRIGGER.match(statement) else statement


@dataclass(slots=True)
class SharedLoadState:
    """The state that the database loaders of one restore share.

    Two sessions cannot change the same tablespace or role at once, so that is done under the `lock`. `host`
    is the host through which the loading roles can log in; None until the first has logged in.
    """

    lock: threading.Lock = field(default_factory=threading.Lock)
    host: str | None = None


class DatabaseLoader:
    """Loads `item`, with `role` or as the superuser. Only `replay` may run in several threads at once."""

    def __init__(
        self,
        context: EngineContext,
        target: PreparedRestore,
        item: DatabaseRestore,
        role: LoadRole | None,
        shared: SharedLoadState,
    ) -> None:
        """Prepare to load the database `item` of the restore `target`.

        `role` is the temporary, unprivileged role that replays the dump; None if the user's login does.
        `shared` is common to the loaders of all databases of this restore.
        """
        self._context = context
        self._target = target
        self._destination = target.swap_context.destination
        self._shared = shared
        #: The login that replays the dump; that of the loading role once the database is created.
        self.load_login = self._destination.login
        # The database's own tablespace needs no privilege.
        self._tablespaces = [name for name in target.tablespaces if name != item.entry["tablespace"]]
        self._publications = Publications()
        self._notes: list[str] = []
        self._own_server = OwnServer(item.move) if item.move else None
        self._inert = None
        #: The lines about what is off in a copy, besides those of `_inert`.
        self._off: list[str] = []
        if item.copy:
            self._inert = InertCopy(
                item.name, dumped_as=item.dumped_as, encoding=item.entry["encoding"], job=context.run.job
            )
            self._off = copies.start_settings(item)
        self._skipping = ObjectSkipper(item.name, item.entry["encoding"], leave_out=target.leave_out)
        #: The sections that follow the content (``sequences`` and ``rights``), by kind.
        self.sections: dict[str, bytes] = {}
        self.item = item
        self.role = role
        self.name = item.name
        #: Whether the database or its loading role may exist in the server.
        self.begun = False
        #: The line in the result that says how the loaded database compares with the dump.
        self.check = ""
        #: A line for each sequence that was behind its rows.
        self.advanced: list[str] = []
        self.skipped: list[SkippedObject] = []
        self.lacks: list[Lack] = []

    @property
    def switched_off(self) -> list[str]:
        """The result's line for each thing that is off in a copy, with the way to switch it on."""
        return [*self._inert.lines, *self._off] if self._inert else []

    @property
    def aimed(self) -> list[str]:
        """The result's line for each thing that was aimed at the dumped server, and now is at this one."""
        return [f"{self.name}: {line}" for line in self._own_server.changes] if self._own_server else []

    @cached_property
    def row_edits(self) -> RowEdits | None:
        """What rewrites the rows of schedulers' tables; None if all rows are sent unchanged."""
        return all_row_edits([edit.rows for edit in (self._own_server, self._inert) if edit])

    @cached_property
    def edit(self) -> Edit | None:
        """The function that rewrites each statement of the dump; None if the dump is sent unchanged."""
        # The edit that postpones CHECKs includes all other edits.
        return self._postponed_checks or self._combined_edit()

    @cached_property
    def _postponed_checks(self) -> PostponedChecks | None:
        """The edit that adds CHECKs after the rows; None unless the restore may skip objects that fail."""
        if not self._target.may_skip:
            return None
        # `bytes` is the edit that changes nothing. `keep_calls` leaves alone what event triggers defer.
        return PostponedChecks(self._combined_edit() or bytes, keep_calls=self.has_findings)

    def before_rows(self) -> bytes:
        """Return the statements that drop the postponed CHECKs of domains before the rows are loaded."""
        return self._postponed_checks.before_rows() if self._postponed_checks else b""

    def closing(self) -> bytes:
        """Return the statements that add the postponed CHECKs. Raise Unproven if the dump was cut short."""
        self._skipping.end()
        return self._postponed_checks.closing() if self._postponed_checks else b""

    def _combined_edit(self) -> Edit | None:
        """Return one function that applies all edits to a statement in turn; None if there are no edits."""
        edits = list(self._edits())
        if not edits:
            return None

        def apply_edits(statement: bytes) -> bytes:
            for edit in edits:
                statement = edit(statement)
            return statement

        return apply_edits

    def _edits(self) -> Iterator[Edit]:
        """Yield the edits that the statements of this dump need, in the order in which they apply."""
        entry = self.item.entry
        yield from filter(None, (self._own_server, self._inert))
        if policies := entry.get("policies"):  # rewritten for --owner
            replacements = {encoded(dumped): encoded(changed) for dumped, changed in policies.items()}
            yield lambda statement: replacements.get(statement, statement)
        if keys := entry.get("not_valid"):
            # A foreign key into a table whose rows are not in the dump cannot be validated.
            yield partial(not_valid, keys=keys, encoding=entry["encoding"])
        if moved := entry.get("on_partitions"):
            yield partial(on_partitions, keys=moved, encoding=entry["encoding"])
        if entry.get("incomplete"):
            yield _without_load_triggers
        # The lists differ if the dump has publications that only a superuser can create.
        if self._destination.login.superuser and beyond_load_role(entry["superuser"]) != entry["superuser"]:
            yield self._publications
        if self._target.known_parameters is not None and self.item.may_have("functions"):
            yield FunctionSettings(self._target.known_parameters, self._warn_of_function_setting)
        if self._target.may_skip:
            yield self._skipping.edit_content

    def _warn_of_function_setting(self, function: bytes, setting: str) -> None:
        name = function.decode(codec_of(self.item.entry["encoding"]), "replace")
        text = f"{self.name}: function {name} had the setting {setting}, which this version does not have"
        self._context.reporter.emit(Warned("restore.left_out", f"{text}; check that it works without"))

    @property
    def resumed(self) -> bytes:
        """The statement that gives a later session of the load the application's search path."""
        return f"{WIDEN}\n".encode()

    @property
    def has_findings(self) -> bool:
        """Whether the load's event triggers keep tables of the CHECKs and view refreshes that they defer.

        Those tables are read after the load. Only a superuser can install the triggers.
        """
        return self._destination.login.superuser and needs_helper_tables(self.item)

    @property
    def _may_lack_objects(self) -> bool:
        """Whether the ``rights`` section may name objects that the loaded database lacks.

        That happens if objects are left out, or if the section was not read in the dump's transaction.
        """
        return self._target.leave_out or not self.item.one_moment

    @property
    def guard(self) -> str:
        """SQL that fails unless the session is in the database that this run has created; "" if not needed.

        Sessions connect by name. If the load uses the application's name, a user may have given that name to
        another database, which must not be written to.
        """
        has_users_name = self.item.loaded_as != self.item.new_name and not self._destination.disposable
        return require_loading(self._context.run.id) if has_users_name else ""

    @property
    def size(self) -> int:
        """The size of the dump or of the dumped database, whichever is larger, for scaling stall timeouts.

        A CHECK or the refresh of a view may read that many bytes without printing anything.
        """
        return max(self.item.section.length, int(self.item.entry.get("bytes") or 0))

    def _run_script(
        self,
        script: str,
        what: str,
        *,
        database: str = "",
        settings: Sequence[str] = SETTINGS,
        others: Sequence[DatabaseLoader] = (),
    ) -> str:
        """Run a script as the user's login, normally a superuser, and return its output.

        `what` names it in errors. `database` is the database being loaded, or "" for the login's own. In the
        former, the script first checks that nobody has replaced it. The script may work on `others` too.
        """
        if database:
            script = f"{self.guard}\n{script}"
        context = with_time_for(self._context, (self, *others))
        login = self._destination.login
        return run_as_superuser(context, login, script, what, database=database, settings=settings)

    def _run_as_load_role(self, script: str, what: str) -> None:
        """Run a script that may call the dump's functions, with the privileges and settings of the load.

        It runs as the unprivileged loading role, or as the user's login if the load has no such role.
        """
        script = ANY_BYTES + script
        database = self.item.loaded_as
        if self.role is None:
            self._run_script(script, what, database=database, settings=LOAD_SETTINGS)
            return
        run_script(
            with_time_for(self._context, [self]),
            self.load_login,
            script,
            what=what,
            database=database,
            settings=LOAD_SETTINGS,
        )

    def _server_objects_lock(self, *others: DatabaseLoader) -> contextlib.AbstractContextManager[object]:
        """Return the loaders' shared lock if these databases may change server-wide objects; else a no-op.

        Two sessions cannot change the same tablespace or role at once. A load grants privileges on additional
        tablespaces, and the script of an extension may do anything.
        """
        extensions: set[str] = set()
        for loader in (self, *others):
            extensions.update(row["name"] for row in loader.item.entry["extensions"])
        if len(self._target.tablespaces) > 1 or extensions - {"plpgsql"}:
            return self._shared.lock
        return contextlib.nullcontext()

    def create(self, *, rows: bool = True) -> None:
        """Create the empty database and its loading role. Without `rows`, only definitions will be loaded."""
        self.create_with((), rows=rows)

    def create_with(self, others: Sequence[DatabaseLoader], *, rows: bool = True) -> None:
        """Create this database and the `others`, empty, in one psql process of the user's login.

        Without `rows`, only definitions will be loaded into them.
        """
        batch = (self, *others)
        script = f"SET search_path = pg_catalog;\n{_ASYNC_COMMIT}"
        # All are created before psql connects to any of them, so that no restored setting applies yet.
        script += "".join(loader.creation_script() for loader in batch)
        script += "".join(loader.preparation_script(rows=rows) for loader in batch)
        for loader in batch:
            loader.begun = True
        what = f"creating {self.name} and its extensions"
        if others:
            what = f"creating {some_of([loader.name for loader in batch])} and their extensions"
        with self._server_objects_lock(*others):
            self._run_script(script, what, settings=LOAD_SETTINGS, others=others)
        for loader in batch:
            loader.choose_login()

    def creation_script(self) -> str:
        """Return the script that creates the loading role and the database."""
        item = self.item
        role = self.role
        destination = self._destination
        run = self._context.run.id
        script = role.create(run) if role else ""
        script += create_database(item, run, destination.server.major, role.name if role else None)
        return script + prepare_database(destination.login, item)

    def preparation_script(self, *, rows: bool) -> str:
        """Return the script that enters the new database, and installs its extensions and our triggers.

        Without `rows`, only definitions will be loaded, which needs fewer of these event triggers.
        """
        item = self.item
        role = self.role
        destination = self._destination
        if role is None:
            statements = [
                "BEGIN;",
                *install_triggers(item, destination.login.user, privileged=True, rows=rows),
                "COMMIT;",
            ]
        else:
            statements = role.prepare(
                item, self._tablespaces, rows=rows, disable_file_fdw=disables_file_fdw(destination, item)
            )
        return in_database(destination.login, item.loaded_as, [in_one_request(statements)])

    def choose_login(self) -> None:
        """Set up the login of the loading role. The first loader finds a host that works, for all loaders."""
        role = self.role
        if role is None:
            return
        shared = self._shared
        if shared.host is None:
            with shared.lock:
                if shared.host is None:
                    # The role may lack CONNECT on every database but its own.
                    shared.host = log_in(self._context, self._destination, role, self.item.loaded_as).host
        self.load_login = role.login(self._destination.login, shared.host)

    @property
    def session_options(self) -> list[str]:
        """The settings, as ``name=value``, with which a session logs in to load content."""
        options = ["synchronous_commit=off", *self._target.sessions.settings]
        # TimescaleDB needs triggers: one of them merges the rows of its catalog.
        if not self.role and not timescale.uses(self.item):
            options.append(NO_TRIGGERS)
        return options

    @property
    def first_statements(self) -> str:
        """The SQL that each session runs before any content."""
        return self.guard + read_as_dumped(self.item.entry)

    @property
    def fits_one_transaction(self) -> bool:
        """Whether a single session loads in one transaction: in a scratch server with enough locks."""
        objects = self.item.entry["counts"]
        can_lock_all = objects is not None and sum(objects.values()) * self._target.sessions.count < _LOCKABLE
        return self._destination.disposable and can_lock_all

    def _replay_command(self, stream: SessionInput) -> list[str]:
        """Return the psql command that replays `stream`."""
        return replay_command(
            self._context,
            self._destination,
            self.load_login,
            self.item.loaded_as,
            self.session_options,
            skipped=stream.skipped,
            single_transaction=stream.alone and self.fits_one_transaction,
            first=self.first_statements,
        )

    def replay(self, stream: SessionInput) -> None:
        """Run some or all of the dump in one psql session, and collect what the session has left out."""
        item = self.item
        context = self._context
        argv = self._replay_command(stream)
        reports = [self.session_report.encode()] if self.session_report else []
        lines = ObjectLines(item.entry["encoding"], skipped=stream.skipped)
        chunks = stream.chunks if stream.only_rows else lines.follow(stream.chunks)
        # A digest that is known in advance was computed with the backup's algorithm.
        algorithm = Algorithm(item.section.algorithm) if stream.known else self.load_login.algorithm
        # `work` lengthens the stall timeout; it is 0 for a stream of rows. For statements, assume at least
        # the database's size, because the estimate misses some work, such as the keys of partitioned tables.
        work = max(stream.work, self.size) if stream.work else 0
        try:
            output = feed_section(
                with_longer_stall_timeout(context, work),
                replace(self.load_login, algorithm=algorithm),
                argv,
                chain(chunks, reports),
                what=f"the load of database {item.dumped_as}",
                known=stream.known,
                short=stream.short,
            )
        except RunFailed as error:
            raise self.explained(error, lines) from error.__cause__
        self.session_ended(output)

    def session_ended(self, output: str) -> None:
        """Collect the `session_report`, if there is one, from the `output` of a session that has loaded."""
        if self.session_report:
            self._take_report(output)

    def explained(self, error: RunFailed, lines: ObjectLines, *, name: str = "") -> RunFailed:
        """Return the error of a failed load with a hint on what to do.

        If the load stopped at an index, constraint or view that a forced restore could skip, the error names
        that object. If skipping was allowed already, the hint says which objects are never skipped.
        `name` replaces the database's name in the message.
        """
        if self._target.may_skip:
            error = self.with_hint(error)
            is_known = error.hint or what_to_provide(error.message, "")
            if not is_known and sqlstate(error.message) in DENIED_OR_MISSING:
                error.add_hint(_NEVER_SKIPPED)
            return error
        failed = lines.failed_object(error.message)
        if failed is None:
            return self.with_hint(error)
        hint = what_to_provide(error.message, self._destination.texts.setting)
        if self.role and not hint:
            hint = self.with_hint(error).hint
        return RunFailed(
            f"{failed.title} in database {name or self.item.dumped_as} cannot be created: {failed.reason}",
            hint=hint,
            code=OBJECT_FAILED,
        ).forcible()

    def with_hint(self, error: RunFailed) -> RunFailed:
        """Return `error` with a hint at --as-superuser if the loading role lacked a privilege."""
        # A scratch server removes file_fdw's handler, so that the loading role cannot read files.
        lacks_privilege = is_privilege_error(error.message) or '"file_fdw" has no handler' in error.message
        if self.role is None or error.hint or not lacks_privilege:
            return error
        error.hint = f"it was loaded by an unprivileged role; {SUPERUSER_HINT}"
        return error

    def define(self, definitions: bytes) -> None:
        """Create the database in a scratch server from a schema-only dump, with a load's privileges."""
        self.create(rows=False)
        context = self._context
        login = self.load_login
        what = f"defining {self.name}"
        script = edited([unwrapped(definitions)], self.edit or bytes)
        options = [] if self.role else [NO_TRIGGERS]
        first = read_as_dumped(self.item.entry)
        argv = replay_command(context, self._destination, login, self.item.loaded_as, options, first=first)
        feed_section(context, login, argv, script, what=what, short=True)

    def finish(self, *others: DatabaseLoader) -> None:
        """Give this database and the `others` to their owners and count their objects, in one stream."""
        batch = (self, *others)
        login = self._destination.login
        # The findings are the CHECKs and view refreshes that the load's event triggers have deferred.
        names = [loader.item.loaded_as for loader in batch if loader.has_findings]
        answers = printable(query_each(self._context, login, FINDINGS, names))
        findings = dict(zip(names, answers, strict=True))
        script = ""
        for loader in batch:
            if script:
                # With -W, psql asks for the password at each \connect.
                script += f"{connect(loader.item.loaded_as)}\n{login.feed}{loader.guard}\n"
            # Only the last commit waits for the disk and the standbys. That covers all earlier commits.
            script += _ASYNC_COMMIT + loader.last_steps(findings.get(loader.item.loaded_as, _NO_FINDINGS))
            script += f"RESET synchronous_commit;\n{database_properties(loader.item, login)}"
        what = f"the owners, privileges and settings of {some_of([loader.name for loader in batch])}"
        try:
            with self._server_objects_lock(*others):
                output = self._run_script(script, what, database=self.item.loaded_as, others=others)
        except RunFailed as error:
            raise counts.explained(error, *(loader.item for loader in batch)) from error.__cause__
        for loader in batch:
            loader.finished(output)

    def last_steps(self, findings: Mapping[str, Any]) -> str:
        """Run the final steps that need their own session, and return the superuser's script for the rest.

        `findings` has the numbers of tables with deferred CHECKs and of deferred materialized views. CHECKs
        and ANALYZE call functions of the dump, so they run before the owners are restored; the views are
        refreshed afterwards. The script hands the database to its owners and compares the object counts.
        """
        item = self.item
        role = self.role
        name = self.item.loaded_as
        login = self._destination.login
        if item.copy and item.entry["extensions"]:
            self._off += copies.start_functions(
                item.name, query(self._context, login, copies.DISABLED, database=name)
            )
        if findings["checked"]:
            self._run_as_load_role(RUN_CHECKS, f"evaluating the CHECK constraints of {name}")
            for what in printable(query(self._context, login, FINDINGS, database=name))["broken"]:
                text = f"{item.name}: {what}; the rows are kept as dumped"
                self._context.reporter.emit(Warned("restore.check", text))
        self._analyse()
        # The triggers go first, because they would fire for the owner and the privileges of each object.
        script = f"{in_one_request(drop_triggers())}\n"
        if self.has_findings:
            # This takes back the loading role's privileges on foreign-data wrappers.
            script += WRAPPERS_BACK
        script += self.rights() + disable_encoding_conversion(login)
        if findings["views"]:
            self._refresh_views(script)
            script = disable_encoding_conversion(login)
        superuser = self._target.swap_context.superuser
        script += self._publications.completion
        if role:
            script += role.hand_over(item, superuser)
        else:
            script += "\n".join([*remove_helpers(superuser, tables=self.has_findings), ""])
        return script + self.comparison()

    def _analyse(self) -> None:
        """Run ANALYZE on the loaded database if the server has autovacuum turned off.

        Otherwise autovacuum collects the statistics within a minute, and the restore need not wait for the
        pages that ANALYZE writes a second time.
        """
        if self._target.analyse:
            # A copy cannot sample the foreign partitions of a table.
            script = _ANALYZE_LOCAL_TABLES if self.item.copy else "ANALYZE;\n"
            self._run_as_load_role(script, f"analyzing {self.item.loaded_as}")

    def rights(self, edit: Edit = bytes) -> str:
        """Return the script that sets the sequences, and then restores the owners and privileges.

        It consumes the stored `sections`, whose SQL hasteward has written itself. `edit` is applied to each
        statement of the ``rights`` section; the default changes nothing.
        """
        target = self._target
        server_major = self._destination.server.major
        # Sequences come before the owners are restored, so that the rows are read as the loading role.
        preamble = self._sequences_script()
        section = normalized_rights(self.sections.pop("rights"))
        section = Upgrade(target.source_major, server_major).rights(section, self.item.new_name)
        if self._may_lack_objects:
            preamble += attempts.procedure(denied=target.leave_out)
            section = b"".join(edited([section], attempts.public_first))

        def edit_statement(statement: bytes) -> bytes:
            """Apply `edit`, and let the statement fail if its object may be skipped or missing."""
            statement = edit(statement)
            if target.may_skip:
                statement = self._skipping.edit_right(statement)
            if self._may_lack_objects:
                statement = attempts.attempt_privilege(statement)
            return statement

        section = self._edit_privileges(section, edit_statement)
        return decoded(preamble + section) + with_maintain(target.source_major, server_major)

    def _sequences_script(self) -> bytes:
        """Return the stored ``sequences`` section, and SQL that moves sequences past the loaded rows.

        Otherwise the application could get duplicate keys; a disposable scratch server needs no such care.
        """
        stored = self.sections.pop("sequences", b"")
        if not self.item.may_have("sequences") or self._destination.disposable:
            return stored
        skipped_keys = links_in(self._skipping.failed_statements())
        has_all_keys = not self._skipping.failures
        script = sequences.for_database(
            self.item.new_name, skipped_links=skipped_keys, has_all_keys=has_all_keys
        )
        return stored + script.encode()

    def _edit_privileges(self, section: bytes, edit: Edit) -> bytes:
        """Apply `edit` to each statement of the ``rights`` section.

        A non-superuser's loader overrides this.
        """
        return b"".join(edited([section], edit))

    def comparison(self) -> str:
        """Return the script that compares the object counts, and prints the notes that `finished` reads."""
        skipped = bool(self._skipping.failures)
        return counts.compare(self.item, whole=not self._notes, skipped=skipped) + self._report_sql

    @property
    def _report_sql(self) -> str:
        """The statements that print what a session has left out or skipped; "" if it can do neither."""
        script = attempts.report(self.item.new_name) if self._may_lack_objects else ""
        if self._target.may_skip:
            script += attempts.report(f"{self.item.new_name} skips", attempts.Notes.SKIPS)
        return script

    @property
    def session_report(self) -> str:
        """The statements that end each session which loads content; "" if it has nothing to report."""
        return self._report_sql if self._target.leave_out or self._target.may_skip else ""

    def _take_report(self, output: str) -> None:
        """Collect advanced sequences and omissions from a session's `output`; warn of lost privileges."""
        self.advanced += [
            f"{self.name}: {line}" for line in sequences.parse_advanced(output, self.item.new_name)
        ]
        for cause in lost_privileges(output, self.item.new_name):
            text = f"{self.name}: privileges are left out, because in this version {cause}"
            self._context.reporter.emit(Warned("restore.left_out", text))
        if self._may_lack_objects:
            self._notes.extend(attempts.parse_report(output, self.item.new_name))
        if self._target.may_skip:
            self._skipping.failures.extend(attempts.parse_report(output, f"{self.item.new_name} skips"))

    def finished(self, output: str) -> None:
        """Report the database as loaded, warn of what it lacks, and set `check` to a summary for the result.

        `output` is what its last session has printed.
        """
        self._take_report(output)
        name = self.name
        expected = self.item.entry["counts"]
        reporter = self._context.reporter
        code = "restore.catalog"
        label = "differs from the catalog of the backup"
        if self._target.leave_out:
            code = "restore.left_out"
            label = "left out"
        omissions = self._skipping.omissions(self._notes)
        self.skipped = omissions.skipped
        notes = list(dict.fromkeys([*self._notes, *omissions.left_out]))
        for note in notes:
            reporter.emit(Warned(code, f"{name}: {label}: {note}"))
        if notes:
            self.check = f"{name}: {label}: {some(notes)}"
        elif self.skipped:
            self.check = f"{name}: loaded without {some([skipped.name for skipped in self.skipped])}"
        elif expected is None:
            self.check = f"{name}: the dump has no object counts to compare"
        else:
            tables = counted(expected.get("tables", 0), "table")
            self.check = f"{name}: {tables} and all other objects, as in the backup"
        reporter.emit(StepDone("restore", f"database {name}: loaded, digest verified", routine=True))

    def _refresh_views(self, rights: str) -> None:
        """Run the script `rights`, which restores the owners, and refresh materialized views as those owners.

        A view that stays empty is refreshed again by itself, so that its lack can name the error.
        """
        item = self.item
        name = self.item.loaded_as
        login = self._destination.login
        script = rights + enable_refresh(self.role.name if self.role else "", item.entry["owner"])
        self._take_report(
            self._run_script(script + self._report_sql, f"the privileges of {item.name}", database=name)
        )
        self._run_as_load_role(refresh(analyse=self._target.analyse), f"refreshing the views of {name}")
        for view in query(self._context, login, UNPOPULATED, database=name):
            shown = printable(view)
            try:
                self._run_as_load_role(refresh([view]), f"the refresh of {shown}")
            except RunFailed as error:
                if item.copy and copies.needs_what_is_off(error.message):
                    self._off.append(copies.start_view(item.name, shown))
                    continue
                if self._destination.disposable and copies.needs_what_is_isolated(error.message):
                    continue  # A real restore can fill it.
                reason = f"the materialized view could not be filled: {reason_in(error.message)}"
                remedy = f"REFRESH MATERIALIZED VIEW {shown};"
                self.lacks.append(Lack(LackKind.ROWS, f"{item.name}.{shown}", reason, remedy))

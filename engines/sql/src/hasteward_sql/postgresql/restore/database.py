"""The steps of loading one database: create it, replay its content, give it to its owners, and count."""

from __future__ import annotations

import contextlib
import re
import threading
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, partial, reduce
from itertools import chain
from typing import Any

from hasteward import OBJECT_FAILED, Algorithm, EngineContext, RunFailed, SkippedObject, StepDone, Warned
from hasteward_sql.formatting import some
from hasteward_sql.postgresql.collect.client import (
    LOAD_SETTINGS,
    NO_TRIGGERS,
    SETTINGS,
    feed_section,
    query,
    query_each,
    run_script,
)
from hasteward_sql.postgresql.facts.encoding import ANY_BYTES, decoded, printable
from hasteward_sql.postgresql.facts.errors import (
    DENIED_OR_MISSING,
    is_of_rights,
    reason_in,
    sqlstate,
    what_to_provide,
)
from hasteward_sql.postgresql.facts.obstacles import beyond_load_role
from hasteward_sql.postgresql.facts.ownership import normalized_rights
from hasteward_sql.postgresql.facts.quoting import connect
from hasteward_sql.postgresql.facts.statements import Edit, edited
from hasteward_sql.postgresql.facts.table_links import links_in
from hasteward_sql.postgresql.facts.upgrade import Upgrade, lost_privileges
from hasteward_sql.postgresql.facts.without_rows import not_valid
from hasteward_sql.postgresql.names import AIDS_TRIGGER, CRON
from hasteward_sql.postgresql.restore import attempts, copies, counts, sequences, timescale
from hasteward_sql.postgresql.restore.content import Stream
from hasteward_sql.postgresql.restore.failed_object import ObjectLines
from hasteward_sql.postgresql.restore.gates import SUPERUSER_HINT, disables_file_fdw
from hasteward_sql.postgresql.restore.load_triggers import (
    FINDINGS,
    RUN_CHECKS,
    UNPOPULATED,
    WIDEN,
    WRAPPERS_BACK,
    enable_refresh,
    has_tables,
    install,
    refresh,
    remove,
)
from hasteward_sql.postgresql.restore.maintain import with_maintain
from hasteward_sql.postgresql.restore.postponed_checks import PostponedChecks
from hasteward_sql.postgresql.restore.publications import Publications
from hasteward_sql.postgresql.restore.replay import replay_command, unwrapped
from hasteward_sql.postgresql.restore.role import LoadRole, log_in
from hasteward_sql.postgresql.restore.skipping import Skipping
from hasteward_sql.postgresql.restore.sql import (
    create_database,
    inside,
    prepare_database,
    properties,
    require_loading,
    unconverted,
)
from hasteward_sql.postgresql.restore.swap import run_as_superuser
from hasteward_sql.postgresql.restore.target import Item, Target

#: the scratch server can lock this many objects, in all its transactions together
_LOCKABLE = 20_000
#: a session is silent while it builds an index, so its stall timeout counts once more for so much work
_PATIENCE = 256 * 1024 * 1024
#: poll(2) cannot wait longer than 24 days
_MOST_PATIENCE_SECONDS = 7 * 24 * 3600
_OF_AIDS = re.compile(f"(?:CREATE|ALTER) EVENT TRIGGER {AIDS_TRIGGER}".encode())
_NO_WAIT = "SET synchronous_commit = off;\n"
_NEVER_SKIPPED = (
    "only indexes, constraints and views are skipped, and no table, function, trigger or policy that needs"
    " them; --table restores the tables one by one"
)
_NO_FINDINGS = {"checked": 0, "views": 0}


def patient(context: EngineContext, work: int) -> EngineContext:
    """`context` for a session with so much `work`."""
    usual = context.tuning.stall_seconds
    stall = usual + min(usual * (work // _PATIENCE), _MOST_PATIENCE_SECONDS)
    return replace(context, tuning=replace(context.tuning, stall_seconds=stall))


@dataclass(slots=True)
class Shared:
    """What the databases of one restore have in common. `host` lets the loading roles in, once it is known.

    Two sessions cannot change the same tablespace or role at once, so that is done under the `lock`.
    """

    lock: threading.Lock = field(default_factory=threading.Lock)
    host: str | None = None


class DatabaseLoader:
    """Loads `item`, with `role` or as the superuser. Only `replay` may run in several threads at once."""

    def __init__(
        self, context: EngineContext, target: Target, item: Item, role: LoadRole | None, shared: Shared
    ) -> None:
        self._context = context
        self._target = target
        self._destination = target.swap_context.destination
        self._shared = shared
        self._load_login = self._destination.login
        # the one in which the database lies needs no privilege
        self._tablespaces = [one for one in target.tablespaces if one != item.entry["tablespace"]]
        self._publications = Publications()
        self._notes: list[str] = []
        self._skipping = Skipping(item.name, item.entry["encoding"], leave_out=target.leave_out)
        #: by kind, those that follow the content
        self.sections: dict[str, bytes] = {}
        self.item = item
        self.role = role
        self.name = item.name
        #: whether something of it may exist in the server
        self.begun = False
        self.check = ""
        self.switched_off: list[str] = []
        #: a line for each sequence that was behind its rows
        self.advanced: list[str] = []
        self.skipped: list[SkippedObject] = []

    @cached_property
    def edit(self) -> Edit | None:
        """As in `content.Database`."""
        return self._postponed or self._combined_edit()

    @cached_property
    def _postponed(self) -> PostponedChecks | None:
        if not self._target.may_skip:
            return None
        return PostponedChecks(self._combined_edit() or bytes, keep_calls=self.has_findings)

    def before_rows(self) -> bytes:
        """As in `content.Database`."""
        return self._postponed.before_rows() if self._postponed else b""

    def closing(self) -> bytes:
        """As in `content.Database`."""
        self._skipping.end()
        return self._postponed.closing() if self._postponed else b""

    def _combined_edit(self) -> Edit | None:
        edits = list(self._edits())
        return (lambda statement: reduce(lambda text, edit: edit(text), edits, statement)) if edits else None

    def _edits(self) -> Iterator[Edit]:
        """A foreign key into a table whose rows are not in the dump cannot be validated. The dump of an
        incomplete database has the event triggers of its load, which pg_dump cannot leave out.
        """
        entry = self.item.entry
        if keys := entry.get("not_valid"):
            yield partial(not_valid, keys=keys, encoding=entry["encoding"])
        if entry.get("incomplete"):
            yield lambda statement: b"" if _OF_AIDS.match(statement) else statement
        if self._destination.login.superuser and beyond_load_role(entry["superuser"]) != entry["superuser"]:
            yield self._publications
        if self._target.may_skip:
            yield self._skipping.edit_content

    @property
    def resumed(self) -> bytes:
        """As in `content.Database`."""
        return f"{WIDEN}\n".encode()

    @property
    def has_findings(self) -> bool:
        """Whether `FINDINGS` can be asked."""
        return self._destination.login.superuser and has_tables(self.item)

    @property
    def _attempts(self) -> bool:
        """Whether the section ``rights`` may name what the database lacks."""
        return self._target.leave_out or not self.item.one_moment

    @property
    def guard(self) -> str:
        """Sessions find the database by its name, and a user may have given that to another one."""
        exposed = self.item.loaded_as != self.item.new_name and not self._destination.disposable
        return require_loading(self._context.run.id) if exposed else ""

    @property
    def _size(self) -> int:
        """The bytes that one silent statement may work through, such as a CHECK or the refresh of a view."""
        return max(self.item.section.length, int(self.item.entry.get("bytes") or 0))

    @property
    def _patient(self) -> EngineContext:
        return patient(self._context, self._size)

    def _script(
        self, script: str, what: str, *, database: str = "", settings: Sequence[str] = SETTINGS
    ) -> str:
        """Run a script as superuser."""
        script = f"{self.guard}\n{script}" if database else script
        login = self._destination.login
        context = self._patient if database else self._context
        return run_as_superuser(context, login, script, what, database=database, settings=settings)

    def _load_script(self, script: str, what: str) -> None:
        """Run a script as the loading role, with the settings of the application."""
        script, database = ANY_BYTES + script, self.item.loaded_as
        if self.role is None:
            self._script(script, what, database=database, settings=LOAD_SETTINGS)
            return
        run_script(
            self._patient, self._load_login, script, what=what, database=database, settings=LOAD_SETTINGS
        )

    def _alone(self, *others: DatabaseLoader) -> contextlib.AbstractContextManager[object]:
        """Around what may change objects of the whole server. The script of an extension may do anything."""
        extensions = {row["name"] for one in (self, *others) for row in one.item.entry["extensions"]}
        shares = len(self._target.tablespaces) > 1 or extensions - {"plpgsql"}
        return self._shared.lock if shares else contextlib.nullcontext()

    def create(self, *, rows: bool = True) -> None:
        """Create the empty database and its loading role. Without `rows`, only definitions will be loaded."""
        self.create_with((), rows=rows)

    def create_with(self, others: Sequence[DatabaseLoader], *, rows: bool = True) -> None:
        """Create this database and the `others` in one stream, as superuser."""
        batch = (self, *others)
        script = f"SET search_path = pg_catalog;\n{_NO_WAIT}"
        # All are created before psql leaves its home, where no setting of a restored database applies.
        script += "".join(loader.creation_script() for loader in batch)
        script += "".join(loader.preparation_script(rows=rows) for loader in batch)
        for loader in batch:
            loader.begun = True
        what = f"creating {self.name} and its extensions"
        if others:
            what = f"creating {', '.join(loader.name for loader in batch)} and their extensions"
        with self._alone(*others):
            self._script(script, what, settings=LOAD_SETTINGS)
        for loader in batch:
            loader.choose_login()

    def creation_script(self) -> str:
        """Return the script that creates the loading role and the database."""
        item, role, destination, run = self.item, self.role, self._destination, self._context.run.id
        script = role.create(run) if role else ""
        script += create_database(item, run, destination.server.major, role.name if role else None)
        return script + prepare_database(destination.login, item)

    def preparation_script(self, *, rows: bool) -> str:
        """Return the script that enters the new database, and installs its extensions and our triggers."""
        item, role, destination = self.item, self.role, self._destination
        if role is None:
            aids = ["BEGIN;", *install(item, destination.login.user, privileged=True, rows=rows), "COMMIT;"]
        else:
            aids = role.prepare(
                item, self._tablespaces, rows=rows, disable_file_fdw=disables_file_fdw(destination, item)
            )
        return inside(destination.login, item.loaded_as, aids)

    def choose_login(self) -> None:
        """Find the host through which the loading role gets into the new database."""
        item, role, destination = self.item, self.role, self._destination
        if role is not None:
            with self._shared.lock if self._shared.host is None else contextlib.nullcontext():
                if self._shared.host is None:
                    # The role may lack CONNECT on every database but its own.
                    self._shared.host = log_in(self._context, destination, role, item.loaded_as).host
            self._load_login = role.login(destination.login, self._shared.host)

    def replay(self, stream: Stream) -> None:
        """Run some or all of the content in one session."""
        item, destination, context = self.item, self._destination, self._context
        # TimescaleDB merges the rows of its catalog by a trigger
        quiet = [] if self.role or timescale.uses(item) else [NO_TRIGGERS]
        options = ["synchronous_commit=off", *self._target.sessions.settings, *quiet]
        objects = item.entry["counts"]
        lockable = objects is not None and sum(objects.values()) * self._target.sessions.count < _LOCKABLE
        whole = stream.alone and destination.disposable and lockable
        asked = (context, destination, self._load_login, item.loaded_as, options)
        argv = replay_command(*asked, skipped=stream.skipped, whole=whole, first=self.guard)
        reports = [self._report.encode()] if self._target.leave_out or self._target.may_skip else []
        lines = ObjectLines(item.entry["encoding"], skipped=stream.skipped)
        chunks = stream.chunks if stream.only_rows else lines.follow(stream.chunks)
        algorithm = Algorithm(item.section.algorithm) if stream.known else self._load_login.algorithm
        # Only rows have no work. The estimate for statements lacks, for example, keys of partitioned tables.
        work = max(stream.work, self._size) if stream.work else 0
        try:
            output = feed_section(
                patient(context, work),
                replace(self._load_login, algorithm=algorithm),
                argv,
                chain(chunks, reports),
                what=f"the load of database {item.dumped_as}",
                known=stream.known,
                short=stream.short,
            )
        except RunFailed as error:
            raise self.explained(error, lines) from error.__cause__
        if reports:
            self._take_report(output)

    def explained(self, error: RunFailed, lines: ObjectLines) -> RunFailed:
        """The failure of the content, with the name of the object if a restore can go on without that."""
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
            f"{failed.title} in database {self.item.dumped_as} cannot be created: {failed.reason}",
            hint=hint,
            code=OBJECT_FAILED,
        ).forcible()

    def with_hint(self, error: RunFailed) -> RunFailed:
        """The failure of the content, with what helps if a right was missing."""
        # see `disables_file_fdw`
        needs_rights = is_of_rights(error.message) or '"file_fdw" has no handler' in error.message
        if self.role is None or error.hint or not needs_rights:
            return error
        hint = f"it was loaded by an unprivileged role; {SUPERUSER_HINT}"
        return RunFailed(error.message, hint=hint, code=error.code)

    def define(self, definitions: bytes) -> None:
        """Create a database of a disposable server from a dump without data, with the rights of a load."""
        self.create(rows=False)
        context, login, what = self._context, self._load_login, f"defining {self.name}"
        script = edited([unwrapped(definitions)], self.edit or bytes)
        quiet = [] if self.role else [NO_TRIGGERS]
        argv = replay_command(context, self._destination, login, self.item.loaded_as, quiet)
        feed_section(context, login, argv, script, what=what, short=True)

    def finish(self, *others: DatabaseLoader) -> None:
        """Give this database and the `others` to their owners and count their objects, in one stream."""
        batch, login = (self, *others), self._destination.login
        asked = [one.item.loaded_as for one in batch if one.has_findings]
        findings = dict(zip(asked, printable(query_each(self._context, login, FINDINGS, asked)), strict=True))
        script = ""
        for one in batch:
            # with -W, psql asks for the password at each \connect
            script += f"{connect(one.item.loaded_as)}\n{login.feed}{one.guard}\n" if script else ""
            # its last commit waits for the disk and the standbys, for all before it
            script += _NO_WAIT + one.last_steps(findings.get(one.item.loaded_as, _NO_FINDINGS))
            script += f"RESET synchronous_commit;\n{properties(one.item, login)}"
        what = f"the owners, rights and settings of {', '.join(one.name for one in batch)}"
        try:
            with self._alone(*others):
                output = self._script(script, what, database=self.item.loaded_as)
        except RunFailed as error:
            raise counts.explained(error, *(one.item for one in batch)) from error.__cause__
        for one in batch:
            one.finished(output)

    def last_steps(self, findings: Mapping[str, Any]) -> str:
        """Do what needs a session of its own, and return the script for the rest. CHECKs and ANALYZE call
        functions of the dump, so they run before the owners are restored; materialized views are refreshed
        afterwards.
        """
        item, role, name, login = self.item, self.role, self.item.loaded_as, self._destination.login
        self._switch_off()
        if findings["checked"]:
            self._load_script(RUN_CHECKS, f"evaluating the CHECK constraints of {name}")
            for what in printable(query(self._context, login, FINDINGS, database=name))["broken"]:
                text = f"{item.name}: {what}; the rows are kept as dumped"
                self._context.reporter.emit(Warned("restore.check", text))
        self._analyse()
        script = (WRAPPERS_BACK if self.has_findings else "") + self.rights() + unconverted(login)
        if findings["views"]:
            self._refresh(script)
            script = unconverted(login)
        superuser = self._target.swap_context.superuser
        script += self._publications.completion
        if role:
            script += role.hand_over(item, superuser)
        else:
            script += "\n".join([*remove(superuser, tables=self.has_findings), ""])
        return script + self.comparison()

    def _analyse(self) -> None:
        # Only where autovacuum is off: otherwise it collects the statistics within a minute, and the
        # restore need not wait for the pages that ANALYZE writes a second time.
        if self._target.analyse:
            self._load_script("ANALYZE;\n", f"analyzing {self.item.loaded_as}")

    def rights(self, edit: Edit = bytes) -> str:
        """The script for the `sections`, which are SQL of ours, with `edit` applied to its statements."""
        target, first = self._target, self.sections.pop("sequences", b"")
        if self.item.may_have("sequences") and not self._destination.disposable:
            # before the owners are restored, so that the rows are read as the loading role
            skipped_keys = links_in(self._skipping.failed_statements())
            has_all_keys = not self._skipping.failures
            script = sequences.advance(self.item.new_name, links=skipped_keys, keys_only=has_all_keys)
            first += script.encode()
        text = normalized_rights(self.sections.pop("rights"))
        text = Upgrade(target.source_major, self._destination.server.major).rights(text, self.item.new_name)
        if self._attempts:
            first += attempts.procedure(denied=target.leave_out)
            text = b"".join(edited([text], attempts.public_first))
        attempted = attempts.attempted_right if self._attempts else bytes
        of_views = self._skipping.edit_right if target.may_skip else bytes
        text = self._rights(text, lambda statement: attempted(of_views(edit(statement))))
        return decoded(first + text) + with_maintain(target.source_major, self._destination.server.major)

    def _rights(self, section: bytes, edit: Edit) -> bytes:
        return b"".join(edited([section], edit))

    def comparison(self) -> str:
        """The script that counts the objects, and prints what `finished` reads."""
        skipped = bool(self._skipping.failures)
        return counts.compare(self.item, whole=not self._notes, skipped=skipped) + self._report

    @property
    def _report(self) -> str:
        script = attempts.report(self.item.new_name) if self._attempts else ""
        if self._target.may_skip:
            script += attempts.report(f"{self.item.new_name} skips", attempts.Notes.SKIPS)
        return script

    def _take_report(self, output: str) -> None:
        self.advanced += [f"{self.name}: {line}" for line in sequences.advanced(output, self.item.new_name)]
        for cause in lost_privileges(output, self.item.new_name):
            text = f"{self.name}: privileges are left out, because in this version {cause}"
            self._context.reporter.emit(Warned("restore.left_out", text))
        if self._attempts:
            self._notes.extend(attempts.reported(output, self.item.new_name))
        if self._target.may_skip:
            self._skipping.failures.extend(attempts.reported(output, f"{self.item.new_name} skips"))

    def finished(self, output: str) -> None:
        """Report the database as loaded, with what the `output` of its last session says."""
        self._take_report(output)
        name, expected, reporter = self.name, self.item.entry["counts"], self._context.reporter
        code, words = "restore.catalog", "differs from the catalog of the backup"
        if self._target.leave_out:
            code, words = "restore.left_out", "left out"
        omissions = self._skipping.omissions(self._notes)
        self.skipped = omissions.skipped
        notes = list(dict.fromkeys([*self._notes, *omissions.left_out]))
        for note in notes:
            reporter.emit(Warned(code, f"{name}: {words}: {note}"))
        if notes:
            self.check = f"{name}: {words}: {some(notes)}"
        elif self.skipped:
            self.check = f"{name}: loaded without {some([skipped.name for skipped in self.skipped])}"
        elif expected is None:
            self.check = f"{name}: the dump has no object counts to compare"
        else:
            self.check = f"{name}: {sum(expected.values())} objects of {len(expected)} kinds, as dumped"
        reporter.emit(StepDone("restore", f"database {name}: loaded, digest verified"))

    def _switch_off(self) -> None:
        """The loading role changes the jobs, because their table may have triggers of the dump."""
        item = self.item
        if not item.copy:
            return
        context, name = self._context, item.loaded_as
        if item.uses(CRON) and query(context, self._load_login, copies.HAS_JOBS, database=name):
            jobs = query(context, self._load_login, copies.ACTIVE_JOBS, database=name)
            self._load_script(copies.stop_jobs(item), f"switching off the jobs of {item.name}")
            self.switched_off += [copies.start_jobs(item, jobs)] if jobs else []
        if self.role:  # it can create no subscription
            return
        if found := printable(query(context, self._destination.login, copies.SUBSCRIPTIONS, database=name)):
            what = f"switching off the subscriptions of {item.name}"
            self._script(ANY_BYTES + copies.WITHOUT_SLOTS, what, database=name)
            self.switched_off += [copies.start_subscription(item, one, context.run.job) for one in found]

    def _refresh(self, rights: str) -> None:
        """Restore the `rights`, and refresh materialized views as their owners; report each that fails."""
        item, name, login = self.item, self.item.loaded_as, self._destination.login
        script = rights + enable_refresh(self.role.name if self.role else "", item.entry["owner"])
        self._take_report(self._script(script + self._report, f"the rights of {item.name}", database=name))
        self._load_script(refresh(analyse=self._target.analyse), f"refreshing the views of {name}")
        for view in query(self._context, login, UNPOPULATED, database=name):
            shown = printable(view)
            try:
                self._load_script(refresh([view]), f"the refresh of {shown}")
            except RunFailed as error:
                text = (
                    f"{item.name}: materialized view {shown} is empty: {reason_in(error.message)};"
                    f" after fixing that, run REFRESH MATERIALIZED VIEW {shown}"
                )
                self._context.reporter.emit(Warned("restore.view", text))

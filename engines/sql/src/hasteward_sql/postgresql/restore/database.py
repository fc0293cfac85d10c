"""The steps of loading one database: create it, replay its content, give it to its owners, and count."""

from __future__ import annotations

import contextlib
import re
import threading
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

from hasteward import Algorithm, EngineContext, RunFailed, StepDone, Unproven, Warned
from hasteward_sql.postgresql.collect.catalog import EXTENSION_INDEXES, read_counts
from hasteward_sql.postgresql.collect.client import (
    LOAD_SETTINGS,
    NO_TRIGGERS,
    SETTINGS,
    feed_section,
    psql,
    query,
    run_script,
)
from hasteward_sql.postgresql.facts.encoding import ANY_BYTES, printable
from hasteward_sql.postgresql.facts.errors import is_of_rights
from hasteward_sql.postgresql.facts.ownership import normalized_rights
from hasteward_sql.postgresql.facts.statements import Edit, edited
from hasteward_sql.postgresql.facts.without_rows import not_valid
from hasteward_sql.postgresql.names import AIDS_TRIGGER, CRON
from hasteward_sql.postgresql.restore import copies, timescale
from hasteward_sql.postgresql.restore.content import Stream
from hasteward_sql.postgresql.restore.load_triggers import (
    FINDINGS,
    RUN_CHECKS,
    UNPOPULATED,
    WIDEN,
    WRAPPERS_BACK,
    enable_refresh,
    install,
    refresh,
    remove,
)
from hasteward_sql.postgresql.restore.maintain import with_maintain
from hasteward_sql.postgresql.restore.replay import replay_command, replaying, unwrapped
from hasteward_sql.postgresql.restore.role import LoadRole, log_in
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
_OF_AIDS = re.compile(f"(?:CREATE|ALTER) EVENT TRIGGER {AIDS_TRIGGER}".encode())


@dataclass(slots=True)
class Shared:
    """What the databases of one restore have in common. `host` lets the loading roles in, once it is known.

    Two sessions cannot change the same tablespace or role at once, so that is done under the `lock`.
    """

    lock: threading.Lock = field(default_factory=threading.Lock)
    host: str | None = None


class DatabaseLoader:
    """Loads `item`, with `role` or as the superuser. Only `replay` may run in several threads at once."""

    #: as in `content.Database`
    resumed = f"{WIDEN}\n".encode()

    def __init__(
        self, context: EngineContext, target: Target, item: Item, role: LoadRole | None, shared: Shared
    ) -> None:
        self._context = context
        self._target = target
        self._destination = target.swap_context.destination
        self._algorithm = target.swap_context.algorithm
        self._shared = shared
        self._load_login = self._destination.login
        # the one in which the database lies needs no privilege
        self._tablespaces = [one for one in target.tablespaces if one != item.entry["tablespace"]]
        self.item = item
        self.role = role
        self.name = item.name
        #: whether something of it may exist in the server
        self.begun = False
        self.check = ""
        self.switched_off: list[str] = []

    @property
    def edit(self) -> Edit | None:
        """A foreign key into a table whose rows are not in the dump cannot be validated. The dump of an
        incomplete database has the event triggers of its load, which pg_dump cannot leave out.
        """
        keys = self.item.entry.get("not_valid")
        edit = partial(not_valid, keys=keys, encoding=self.item.entry["encoding"]) if keys else None
        if self.item.entry.get("incomplete"):
            return lambda statement: b"" if _OF_AIDS.match(statement) else (edit or bytes)(statement)
        return edit

    @property
    def _guard(self) -> str:
        """Sessions find the database by its name, and a user may have given that to another one."""
        exposed = self.item.loaded_as != self.item.new_name and not self._destination.disposable
        return require_loading(self._context.run.id) if exposed else ""

    def _script(
        self, script: str, what: str, *, database: str = "", settings: Sequence[str] = SETTINGS
    ) -> None:
        """Run a script as superuser."""
        script = f"{self._guard}\n{script}" if database else script
        asked = (self._context, self._destination, self._algorithm, script, what)
        run_as_superuser(*asked, database=database, settings=settings)

    def _load_script(self, script: str, what: str) -> None:
        """Run a script as the loading role, with the settings of the application."""
        script, database = ANY_BYTES + script, self.item.loaded_as
        if self.role is None:
            self._script(script, what, database=database, settings=LOAD_SETTINGS)
            return
        asked = (self._context, self._load_login, script)
        run_script(*asked, what=what, algorithm=self._algorithm, database=database, settings=LOAD_SETTINGS)

    def _alone(self) -> contextlib.AbstractContextManager[object]:
        """Around what may change objects of the whole server. The script of an extension may do anything."""
        extended = any(row["name"] != "plpgsql" for row in self.item.entry["extensions"])
        return self._shared.lock if self._tablespaces or extended else contextlib.nullcontext()

    def create(self, *, rows: bool = True) -> None:
        """Create the empty database and its loading role. Without `rows`, only definitions will be loaded."""
        item, role, destination, run = self.item, self.role, self._destination, self._context.run.id
        if role is None:
            aids = ["BEGIN;", *install(item, destination.login.user, privileged=True, rows=rows), "COMMIT;"]
        else:
            aids = role.prepare(item, self._tablespaces, rows=rows)
        script = "SET search_path = pg_catalog;\n" + (role.create(run) if role else "")
        script += create_database(item, run, destination.server.major, role.name if role else None)
        script += prepare_database(destination.login, item) + inside(destination.login, item.loaded_as, aids)
        self.begun = True
        with self._alone():
            self._script(script, f"creating {item.name} and its extensions", settings=LOAD_SETTINGS)
        if role is not None:
            if self._shared.host is None:
                self._shared.host = log_in(self._context, destination, self._algorithm, role).host
            self._load_login = role.login(destination.login, self._shared.host)

    def replay(self, stream: Stream) -> None:
        """Run some or all of the content in one session."""
        item, destination, context = self.item, self._destination, self._context
        # TimescaleDB merges the rows of its catalog by a trigger
        quiet = [] if self.role or timescale.uses(item) else [NO_TRIGGERS]
        options = ["synchronous_commit=off", *self._target.sessions.settings, *quiet]
        counts = item.entry["counts"]
        lockable = counts is not None and sum(counts.values()) * self._target.sessions.count < _LOCKABLE
        whole = stream.alone and destination.disposable and lockable
        asked = (context, destination, self._load_login, item.loaded_as, options)
        argv = replay_command(*asked, skipped=stream.skipped, whole=whole, first=self._guard)
        stall = context.tuning.stall_seconds * (1 + stream.work // _PATIENCE)
        try:
            feed_section(
                replace(context, tuning=replace(context.tuning, stall_seconds=stall)),
                self._load_login,
                argv,
                stream.chunks,
                what=f"the load of database {item.dumped_as}",
                algorithm=Algorithm(item.section.algorithm) if stream.known else self._algorithm,
                known=stream.known,
                short=stream.short,
            )
        except RunFailed as error:
            if self.role is None or error.hint or not is_of_rights(error.message):
                raise
            raise RunFailed(
                error.message,
                hint="it was loaded by an unprivileged role; --as-superuser runs all code in the dump as"
                " superuser: only if you trust everyone who could write to that database",
                code=error.code,
            ) from error

    def define(self, definitions: bytes) -> None:
        """Create a database of a disposable server from a dump without data, with the rights of a load."""
        self.create(rows=False)
        script = b"".join(edited([unwrapped(definitions)], self.edit or bytes))
        self._replay(script, f"defining {self.name}", [] if self.role else [NO_TRIGGERS], LOAD_SETTINGS)

    def set_sequences(self, script: bytes) -> None:
        """Replay the section ``sequences``."""
        self._replay(script, f"the load of sequences {self.item.dumped_as}", [], SETTINGS)

    def _replay(self, script: bytes, what: str, options: Sequence[str], settings: Sequence[str]) -> None:
        context, login = self._context, self._load_login
        argv = replay_command(
            context,
            self._destination,
            login,
            self.item.loaded_as,
            options,
            settings=settings,
            first=self._guard,
        )
        feed_section(context, login, argv, [script], what=what, algorithm=self._algorithm, short=True)

    def finish(self, rights: bytes) -> None:
        """The last section of a database. CHECKs and ANALYZE call functions of the dump, so they run before
        the owners are restored; materialized views are refreshed afterwards.
        """
        item, role, name = self.item, self.role, self.item.loaded_as
        self._switch_off()
        noted = self._noted()
        if noted["checked"]:
            self._load_script(RUN_CHECKS, f"evaluating the CHECK constraints of {name}")
            noted = self._noted()
        if self._target.analyse:
            # Only where autovacuum is off: otherwise it collects the statistics within a minute, and the
            # restore need not wait for the pages that ANALYZE writes a second time.
            self._load_script("ANALYZE;\n", f"analyzing {name}")
        self._grant(rights)
        self._refresh(noted)
        superuser = self._target.swap_context.superuser
        script = unconverted(self._destination.login)
        script += with_maintain(self._target.source_major, self._destination.server.major)
        script += role.hand_over(item, superuser) if role else "\n".join([*remove(superuser), ""])
        script += properties(item, self._destination.login)
        with self._alone():
            self._script(script, f"the owner, rights and settings of {item.name}", database=name)
        self._check_counts()
        self._context.reporter.emit(StepDone("restore", f"database {item.name}: loaded, digest verified"))

    def _switch_off(self) -> None:
        """The loading role changes the jobs, because their table may have triggers of the dump."""
        item = self.item
        if not item.copy:
            return
        context, name = self._context, item.loaded_as
        if item.uses(CRON):
            jobs = query(context, self._load_login, copies.ACTIVE_JOBS, database=name)
            self._load_script(copies.stop_jobs(item), f"switching off the jobs of {item.name}")
            self.switched_off += [copies.start_jobs(item, jobs)] if jobs else []
        if found := printable(query(context, self._destination.login, copies.SUBSCRIPTIONS, database=name)):
            what = f"switching off the subscriptions of {item.name}"
            self._script(ANY_BYTES + copies.WITHOUT_SLOTS, what, database=name)
            self.switched_off += [copies.start_subscription(item, one, context.run.job) for one in found]

    def _grant(self, rights: bytes) -> None:
        """Replay the owners and privileges, which are SQL of ours."""
        item, login, text = self.item, self._destination.login, normalized_rights(rights)
        argv = psql(self._context, login, item.loaded_as, NO_TRIGGERS)
        feed_section(
            self._context,
            login,
            replaying(argv, skipped=0, fed=bool(login.feed)),
            [WRAPPERS_BACK.encode(), text],
            what=f"the load of rights {item.dumped_as}",
            algorithm=self._algorithm,
            short=True,
        )

    def _noted(self) -> Mapping[str, Any]:
        """What the triggers have recorded during the load."""
        login, name = self._destination.login, self.item.loaded_as
        found: Mapping[str, Any] = query(self._context, login, FINDINGS, database=name)
        return printable(found)

    def _refresh(self, noted: Mapping[str, Any]) -> None:
        """Refresh materialized views with the rights of their owners; report each that fails."""
        item, name, login = self.item, self.item.loaded_as, self._destination.login
        for what in noted["broken"]:
            text = f"{item.name}: {what}; the rows are kept as dumped"
            self._context.reporter.emit(Warned("restore.check", text))
        if not noted["views"]:
            return
        self._script(
            unconverted(login) + enable_refresh(self.role.name if self.role else "", item.entry["owner"]),
            f"preparing the views of {name}",
            database=name,
        )
        self._load_script(refresh(analyse=self._target.analyse), f"refreshing the views of {name}")
        for view in query(self._context, login, UNPOPULATED, database=name):
            shown = printable(view)
            try:
                self._load_script(refresh([view]), f"the refresh of {shown}")
            except RunFailed as error:
                text = (
                    f"{item.name}: materialized view {shown} is empty: {error.message};"
                    f" after fixing that, run REFRESH MATERIALIZED VIEW {shown}"
                )
                self._context.reporter.emit(Warned("restore.view", text))

    def _check_counts(self) -> None:
        item, expected = self.item, self.item.entry["counts"]
        if expected is None:
            self.check = f"{item.name}: the dump has no object counts to compare"
            return
        counts = read_counts(self._context, self._destination.login, item.loaded_as)
        if (of_extensions := item.entry.get(EXTENSION_INDEXES)) is not None:
            counts["indexes"] += of_extensions - counts[EXTENSION_INDEXES]
        wrong = [
            f"{kind}: {counts.get(kind)} instead of {number}"
            for kind, number in expected.items()
            if counts.get(kind) != number
        ]
        if wrong:
            raise Unproven(
                f"database {item.name} was loaded, but its object counts differ from the dump:"
                f" {'; '.join(wrong)}",
                code="restore.counts",
            )
        self.check = f"{item.name}: {sum(expected.values())} objects of {len(expected)} kinds, as dumped"

"""Loads the snapshot into new databases beside the live ones, several at a time."""

from __future__ import annotations

import math
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial

from hasteward import (
    ChecksumMatch,
    EngineContext,
    Feed,
    Lack,
    Piece,
    RestoreSource,
    Section,
    SectionBytes,
    SkippedObject,
    StepDone,
    Unproven,
    Workers,
    counted,
    located,
    short,
)
from hasteward_sql.postgresql.collect.client import SETTINGS, application_name, feed_section, query
from hasteward_sql.postgresql.facts.encoding import encoded
from hasteward_sql.postgresql.facts.memberships import grant_or_fallback, grants_in_order
from hasteward_sql.postgresql.facts.quoting import literal
from hasteward_sql.postgresql.facts.spans import Span, parse_spans, work_of
from hasteward_sql.postgresql.names import section_keys
from hasteward_sql.postgresql.restore.load.content import ParallelLoad, load_whole
from hasteward_sql.postgresql.restore.load.database import DatabaseLoader, SharedLoadState
from hasteward_sql.postgresql.restore.load.non_superuser import NonSuperuserLoader
from hasteward_sql.postgresql.restore.load.shared_session import load_together, may_share
from hasteward_sql.postgresql.restore.model import DatabaseRestore, LoadSessions, PreparedRestore
from hasteward_sql.postgresql.restore.scripts import timescale
from hasteward_sql.postgresql.restore.scripts.replay import replay_command, verified_script
from hasteward_sql.postgresql.restore.scripts.roles import role_script
from hasteward_sql.postgresql.restore.server.cleanup import drop_created, role_states
from hasteward_sql.postgresql.restore.server.load_role import LoadRole, drop_role
from hasteward_sql.postgresql.restore.server.swap import run_as_superuser

#: Creating and finishing a database take about as long as loading so many bytes of rows.
_DATABASE_WORK = 16 * 1024 * 1024
#: More small databases than these get the sessions that suit them.
_MANY = 8
#: A batch keeps its dumps in memory.
_BATCH_BYTES = 4 * 1024 * 1024
#: The reports of a batch must fit into what a stream keeps of its output.
_BATCH_DATABASES = 32
#: One transaction takes up to this many sections of roles. Each needs a lock, and locks are limited.
_ROLE_BATCH = 2000


def _spans(item: DatabaseRestore) -> list[Span]:
    """Return the spans at which the dump can be split for a parallel load; none if it needs a single session.

    TimescaleDB's makers advise against loading it through several sessions.
    """
    return [] if timescale.uses(item) else parse_spans(item.entry.get("spans", ()), item.section.length)


def item_work(item: DatabaseRestore) -> int:
    """Estimate the work of loading a database, as a number of bytes, for progress and timeouts.

    The backup records an estimate for each span of the dump. Without spans, the dump's length is used.
    """
    return work_of(_spans(item)) or item.section.length


def _is_small(item: DatabaseRestore) -> bool:
    """Return whether loading the content takes less time than creating and finishing the database.

    A database with materialized views is never small, because the dump does not show their size.
    """
    views = (item.entry["counts"] or {}).get("materialized_views")
    return views == 0 and item_work(item) < _DATABASE_WORK


def sessions_for(items: Sequence[DatabaseRestore], usual: LoadSessions) -> LoadSessions:
    """Return the `usual` number and settings of sessions, or their variant for many small databases."""
    if usual.for_small and len(items) > _MANY and all(map(_is_small, items)):
        return usual.for_small
    return usual


@dataclass(eq=False, slots=True)
class _Batch:
    """Consecutive databases that one psql process creates, and one finishes. Only small ones are several."""

    databases: list[DatabaseLoader]
    #: the databases whose content one psql process loads too, and their dumps as far as they are read
    sharing: list[DatabaseLoader] = field(default_factory=list)
    dumps: list[bytes] = field(default_factory=list)
    #: the task that creates the databases, and the tasks that load their content
    created: Piece | None = None
    loads: list[Piece] = field(default_factory=list)

    @property
    def length(self) -> int:
        """The number of bytes in its dumps."""
        return sum(database.item.section.length for database in self.databases)


class SnapshotLoader:
    """Loads one snapshot, and remembers what it created so that it can be removed again."""

    def __init__(self, context: EngineContext, target: PreparedRestore) -> None:
        self._context = context
        self._target = target
        self._destination = target.swap_context.destination
        self._shared = SharedLoadState()
        self._created_roles: list[str] = []
        self._role_states: dict[str, str] = {}
        self._databases: list[DatabaseLoader] = []
        #: The task that creates the first database, and so tests the login of a loading role.
        self._first_creation: Piece | None = None
        self.checks: list[str] = []
        self.switched_off: list[str] = []
        self.lacks: list[Lack] = []

    @property
    def skipped(self) -> list[SkippedObject]:
        """The objects of all databases that could not be created and were skipped."""
        objects = []
        for database in self._databases:
            objects += database.skipped
        return objects

    def script(self, script: str, what: str) -> None:
        """Run a script as the user's login, normally a superuser. `what` names it in errors."""
        run_as_superuser(self._context, self._destination.login, script, what)

    def database(self, item: DatabaseRestore) -> DatabaseLoader:
        """Create and register the loader of `item`. A superuser normally loads through a temporary role."""
        is_superuser = self._destination.login.superuser
        role = None
        if is_superuser and not self._target.as_superuser:
            role = LoadRole.of(self._context.run.job, len(self._databases) + 1)
        loader_class = DatabaseLoader if is_superuser else NonSuperuserLoader
        loader = loader_class(self._context, self._target, item, role, self._shared)
        self._databases.append(loader)
        return loader

    def load(self, source: RestoreSource) -> None:
        """Load the selected roles and databases, collect the results, and drop the temporary roles."""
        target = self._target
        databases = {item.dumped_as: self.database(item) for item in target.items}
        wanted = set(target.role_keys)
        for name in databases:
            wanted.update(section_keys(name))
        sizes = {section.key: section.length for section in source.manifest.sections if section.key in wanted}
        work = sum(item_work(item) + _DATABASE_WORK for item in target.items)
        dump_bytes = sum(item.section.length for item in target.items)
        if self._context.tuning.parallel or any(_spans(item) for item in target.items):
            self._context.reporter.emit(
                StepDone("restore", f"up to {counted(target.sessions.count, 'session')}", routine=True)
            )
        with Workers(
            self._context, target.sessions.count, stop=self._terminate_sessions, work=work, about=dump_bytes
        ) as workers:
            count = self._load_sections(workers, source, sizes.keys(), databases)
        if count != len(sizes):
            raise Unproven(f"the snapshot delivered {count} of {len(sizes)} sections")

        self.checks += [database.check for database in self._databases if database.check]
        for database in self._databases:
            self.checks += [*database.advanced, *database.aimed]
            self.lacks += database.lacks
            self.switched_off += database.switched_off
        self.checks.append(
            ChecksumMatch(f"{count} sections verified by digest {located(self._destination.texts.where)}")
        )
        if names := self._load_role_names():
            self.script("".join(map(drop_role, names)), f"dropping role {names[0]}")

    def _load_sections(
        self,
        workers: Workers,
        source: RestoreSource,
        keys: Collection[str],
        databases: Mapping[str, DatabaseLoader],
    ) -> int:
        """Load or schedule each section in its stored order, and return the number of sections.

        Roles are stored before the databases that need them. The last section of a database is ``rights``.
        """
        count = 0
        role_sections: dict[Section, bytes] = {}
        batches = {database: batch for batch in self._batches() for database in batch.databases}
        for section, stored in source.read(keys):
            count += 1
            if section.key in self._target.role_keys:
                role_sections[section] = b"".join(map(bytes, stored))
                continue
            database = databases[section.name]
            batch = batches[database]
            if section.kind == "database":
                if self._first_creation is None:
                    self._create_roles(role_sections)
                self._start_content(workers, batch, database, stored)
                continue
            database.sections[section.kind] = b"".join(map(bytes, stored))
            if section.kind == "rights" and database is batch.databases[-1]:
                self._start_finish(workers, batch)
        return count

    def _batches(self) -> list[_Batch]:
        """Divide the databases, in the order of the snapshot. Each session gets a share of the small ones."""
        small = {database for database in self._databases if self._can_batch(database.item)}
        most = min(math.ceil(len(small) / self._target.sessions.count), _BATCH_DATABASES)
        batches: list[_Batch] = []
        for database in sorted(self._databases, key=lambda each: each.item.section.offset):
            last = batches[-1] if batches else None
            if (
                last
                and {database, last.databases[0]} <= small
                and len(last.databases) < most
                and last.length + database.item.section.length <= _BATCH_BYTES
            ):
                last.databases.append(database)
            else:
                batches.append(_Batch([database]))
        for batch in batches:
            sharing = [database for database in batch.databases if may_share(self._target, database.item)]
            batch.sharing = sharing if len(sharing) > 1 else []
        return batches

    def _start_creation(self, workers: Workers, batch: _Batch) -> Piece:
        """Schedule the creation of the databases of `batch`, and return the task that ends last.

        The first database is created alone, so that a rejected login leaves no other database behind.
        """
        waiting = batch.databases
        if self._first_creation is None:
            self._first_creation = workers.start(waiting[0].create)
            waiting = waiting[1:]
        if not waiting:
            return self._first_creation
        database, *others = waiting
        create = partial(database.create_with, others) if others else database.create
        return workers.start(create, after=[self._first_creation])

    def _start_content(
        self, workers: Workers, batch: _Batch, database: DatabaseLoader, stored: SectionBytes
    ) -> None:
        """Read the dump of a database, and schedule its load, or keep it for the session of its `batch`."""
        if batch.created is None:
            batch.created = self._start_creation(workers, batch)
        item = database.item
        if database in batch.sharing:
            dump = verified_script(stored, item.section, database.edit, database.row_edits)
            batch.dumps.append(dump + database.closing())
            if database is batch.sharing[-1]:
                self._start_shared_session(workers, batch, after=batch.created)
            return
        # Unless the user has asked for one session, even a single session loads in steps, to show progress.
        spans = [] if self._context.tuning.parallel == 1 else _spans(item)
        if spans:
            load = ParallelLoad(workers, database, stored, batch.created).start(spans)
        else:
            work = item_work(item)
            load = load_whole(workers, database, item.section, stored, after=batch.created, work=work)
        batch.loads.append(load)

    def _start_shared_session(self, workers: Workers, batch: _Batch, *, after: Piece) -> None:
        """Schedule one session for the dumps of `batch`. A feed limits how many dumps wait in memory."""
        items = [database.item for database in batch.sharing]

        def load(feed: Feed) -> None:
            """Load the dumps, which are the blocks of `feed`, and report the progress."""
            load_together(self._context, self._target, batch.sharing, list(feed))
            workers.advance(sum(map(item_work, items)), sent=sum(item.section.length for item in items))

        with workers.feed() as feed:
            batch.loads.append(workers.start(partial(load, feed), after=[after]))
            while batch.dumps:
                feed.put(batch.dumps.pop(0))

    def _start_finish(self, workers: Workers, batch: _Batch) -> None:
        """Schedule the final steps of the databases of `batch`, for when their loads have ended."""
        first, *others = batch.databases

        def finish() -> None:
            """Give the databases to their owners in one psql process, and report the progress."""
            first.finish(*others)
            workers.advance(len(batch.databases) * _DATABASE_WORK)

        workers.start(finish, after=batch.loads)

    def _can_batch(self, item: DatabaseRestore) -> bool:
        """Return whether the database may be created and finished in a batch with other small databases.

        psql needs two connections to go from one database to the next, which only a superuser is sure to get.
        """
        can_reconnect = self._destination.login.superuser or self._target.sessions.can_reconnect
        return can_reconnect and _is_small(item)

    def _create_roles(self, dumped: Mapping[Section, bytes]) -> None:
        """Create the new roles from their `dumped` sections, before the databases that need them are loaded.

        They get their memberships in the same transaction, because a second try grants none between roles
        that exist. Their state is remembered, so that `undo` drops no role that somebody has started to use.
        """
        context, target = self._context, self._target
        login = self._destination.login
        scripts = [(section, role_script(target, section, sql)) for section, sql in dumped.items()]
        rows = grants_in_order(target.grants, target.swap_context.superuser)
        statements = [grant_or_fallback(row, self._destination.server.major) for row in rows]
        statements += [*target.role_settings, *target.role_plan.releases]
        while scripts or statements:
            batch, scripts = scripts[:_ROLE_BATCH], scripts[_ROLE_BATCH:]
            script = b"".join(sql for _, sql in batch)
            if not scripts:
                script += encoded("\n".join([*statements, ""]))
                statements = []
            argv = replay_command(context, self._destination, login, "", (), settings=SETTINGS)
            transaction = [b"BEGIN;\n", script, b"COMMIT;\n"]
            feed_section(context, login, argv, transaction, what="the load of the roles", short=True)
            # Only after success: if somebody else has created a role meanwhile, `undo` must not drop it.
            self._created_roles += [section.name for section, _ in batch if section.kind == "role"]
        if self._created_roles and not self._destination.disposable:
            self._role_states = role_states(context, login)

    def _load_role_names(self) -> list[str]:
        """Return the names of the temporary loading roles that may have been created so far."""
        return [database.role.name for database in self._databases if database.role and database.begun]

    def _terminate_sessions(self) -> None:
        """Terminate the sessions of this load.

        They are also matched by role, because code in the dump could change their application name.
        """
        # NULL keeps the list valid SQL if there is no role.
        roles = ", ".join(["NULL", *map(literal, self._load_role_names())])
        ours = f"application_name = {literal(application_name(self._context))} OR usename IN ({roles})"
        others = f"FROM pg_stat_activity WHERE pid <> pg_backend_pid() AND ({ours})"
        login = self._destination.login
        end = f"SELECT count(pg_terminate_backend(pid)) {others}"
        query(short(self._context), login, end, database=login.home)

    def undo(self) -> None:
        """Drop what this run has created, and report what stays."""
        drop_created(self._context, self._target, roles=self._created_roles, states=self._role_states)

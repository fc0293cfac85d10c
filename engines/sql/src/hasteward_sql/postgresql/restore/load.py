"""Loads the snapshot into new databases beside the live ones, several at a time."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from itertools import takewhile

from hasteward import (
    EngineContext,
    Piece,
    RestoreSource,
    Section,
    SectionBytes,
    SkippedObject,
    StepDone,
    Unproven,
    Workers,
    short,
)
from hasteward_sql.formatting import counted
from hasteward_sql.postgresql.collect.client import SETTINGS, application_name, feed_section, query
from hasteward_sql.postgresql.facts.grants import grant_or_fallback, grants_in_order
from hasteward_sql.postgresql.facts.quoting import literal
from hasteward_sql.postgresql.facts.spans import Span, recorded, work_of
from hasteward_sql.postgresql.names import section_keys
from hasteward_sql.postgresql.restore import timescale
from hasteward_sql.postgresql.restore.cleanup import drop_made, role_states
from hasteward_sql.postgresql.restore.content import StagedLoad, load_whole
from hasteward_sql.postgresql.restore.database import DatabaseLoader, Shared
from hasteward_sql.postgresql.restore.owner_load import OwnedDatabase, role_script
from hasteward_sql.postgresql.restore.replay import replay_command
from hasteward_sql.postgresql.restore.role import LoadRole, drop_role
from hasteward_sql.postgresql.restore.swap import run_as_superuser
from hasteward_sql.postgresql.restore.target import Item, Sessions, Target

#: creating and finishing a database take about as long as loading so many bytes of rows
_DATABASE_WORK = 16 * 1024 * 1024
#: so many small databases are created, and finished, by one stream
_BATCH = 8


def _spans(item: Item) -> list[Span]:
    """TimescaleDB's makers advise against loading it through several sessions."""
    return [] if timescale.uses(item) else recorded(item.entry.get("spans", ()), item.section.length)


def item_work(item: Item) -> int:
    """The work of loading its content, as `facts.spans` counts it."""
    return work_of(_spans(item)) or item.section.length


def _is_small(item: Item) -> bool:
    """Whether the content takes less time than the database itself. A view may be of any size."""
    views = (item.entry["counts"] or {}).get("materialized_views")
    return views == 0 and item_work(item) < _DATABASE_WORK


def sessions_for(items: Sequence[Item], usual: Sessions) -> Sessions:
    """Choose the sessions that load `items`."""
    if usual.for_small and len(items) > _BATCH and all(map(_is_small, items)):
        return usual.for_small
    return usual


def _finish(workers: Workers, batch: dict[DatabaseLoader, Piece]) -> None:
    """Take the databases out of `batch`, and finish them when its pieces have ended."""
    databases = list(batch)

    def finish() -> None:
        databases[0].finish(*databases[1:])
        workers.advance(len(databases) * _DATABASE_WORK)

    if batch:
        workers.start(finish, after=batch.values())
    batch.clear()


class Loader:
    """Loads one snapshot, and remembers what it created so that it can be removed again."""

    def __init__(self, context: EngineContext, target: Target) -> None:
        self._context = context
        self._target = target
        self._destination = target.swap_context.destination
        self._shared = Shared()
        self._roles: list[str] = []
        self._role_states: dict[str, str] = {}
        self._databases: list[DatabaseLoader] = []
        self._creations: dict[DatabaseLoader, Piece] = {}
        self.checks: list[str] = []
        self.switched_off: list[str] = []

    @property
    def skipped(self) -> list[SkippedObject]:
        """The objects that the load went on without."""
        return [skipped for database in self._databases for skipped in database.skipped]

    def script(self, script: str, what: str) -> None:
        """Run a script as superuser."""
        run_as_superuser(self._context, self._destination.login, script, what)

    def database(self, item: Item) -> DatabaseLoader:
        """What loads one more database."""
        itself = self._target.as_superuser or not self._destination.login.superuser
        role = None if itself else LoadRole.of(self._context.run.job, len(self._databases) + 1)
        loader = DatabaseLoader if self._destination.login.superuser else OwnedDatabase
        self._databases.append(loader(self._context, self._target, item, role, self._shared))
        return self._databases[-1]

    def load(self, source: RestoreSource) -> None:
        """Read every selected section in stored order: roles come before the databases that need them."""
        target = self._target
        databases = {item.dumped_as: self.database(item) for item in target.items}
        wanted = {key for name in databases for key in section_keys(name)}
        wanted.update(target.role_keys)
        sizes = {one.key: one.length for one in source.manifest.sections if one.key in wanted}
        work = sum(item_work(item) + _DATABASE_WORK for item in target.items)
        about = sum(item.section.length for item in target.items)
        if self._context.tuning.parallel or any(map(_spans, target.items)):
            self._context.reporter.emit(
                StepDone("restore", f"up to {counted(target.sessions.count, 'session')}")
            )
        count, loaded, quick = 0, dict[DatabaseLoader, Piece](), dict[DatabaseLoader, Piece]()
        with Workers(
            self._context, target.sessions.count, stop=self._stop, work=work, about=about
        ) as workers:
            for section, stored in source.read(sizes):
                count += 1
                if section.key in target.role_keys:
                    self._one_role(section, stored)
                    continue
                database = databases[section.name]
                if section.kind == "database":
                    if not loaded:
                        self._complete_roles()
                    loaded[database] = self._start(workers, database, section, stored)
                    continue
                database.sections[section.kind] = b"".join(map(bytes, stored))
                if section.kind == "rights":
                    batch = quick if self._is_quick(database.item) else {}
                    batch[database] = loaded[database]
                    if batch is not quick or len(batch) == _BATCH:
                        _finish(workers, batch)
            _finish(workers, quick)
        if count != len(sizes):
            raise Unproven(f"the snapshot delivered {count} of {len(sizes)} sections")
        self.checks += [one.check for one in self._databases if one.check]
        self.checks += [line for database in self._databases for line in database.advanced]
        self.checks.append(f"{count} sections verified by digest in {self._destination.texts.where}")
        self.switched_off += [line for one in self._databases for line in one.switched_off]
        if names := self._load_roles():
            self.script("".join(map(drop_role, names)), f"dropping role {names[0]}")

    def _start(
        self, workers: Workers, database: DatabaseLoader, section: Section, stored: SectionBytes
    ) -> Piece:
        """Start to create a database and to load its content; returns the last piece of that."""
        created, item = self._creation(workers, database), database.item
        # one session that was not asked for still goes by stages, which tell the progress
        if self._context.tuning.parallel != 1 and (spans := _spans(item)):
            return StagedLoad(workers, database, stored, created).start(spans)
        return load_whole(workers, database, section, stored, after=created, work=item_work(item))

    def _creation(self, workers: Workers, database: DatabaseLoader) -> Piece:
        """Return the piece that creates `database`. Of many small databases, it creates the next ones too.

        The first database is created alone, so that a rejected login leaves no other one behind.
        """
        if database in self._creations:
            return self._creations[database]
        if self._creations and len(self._databases) > _BATCH and self._is_quick(database.item):
            waiting = [loader for loader in self._databases if loader not in self._creations]
            waiting.sort(key=lambda loader: loader.item.section.offset)
            batch = list(takewhile(lambda loader: self._is_quick(loader.item), waiting[:_BATCH]))
            first = next(iter(self._creations.values()))
            piece = workers.start(partial(database.create_with, batch[1:]), after=[first])
        else:
            batch, piece = [database], workers.start(database.create)
        self._creations.update(dict.fromkeys(batch, piece))
        return piece

    def _is_quick(self, item: Item) -> bool:
        """Whether it is finished together with others. To go from one to the next takes two connections,
        which only a superuser is sure to get.
        """
        return self._destination.login.superuser and _is_small(item)

    def _one_role(self, section: Section, stored: SectionBytes) -> None:
        context, login, dumped = self._context, self._destination.login, b"".join(map(bytes, stored))
        script = dumped if login.superuser else role_script(dumped)
        argv = replay_command(context, self._destination, login, "", (), settings=SETTINGS)
        what = f"the load of {section.kind} {section.name}"
        feed_section(context, login, argv, [script], what=what, short=True)
        # only now: it fails if somebody else has created the role meanwhile
        if section.kind == "role":
            self._roles.append(section.name)

    def _complete_roles(self) -> None:
        """Grant the memberships of new roles, before the databases that need them."""
        rows = grants_in_order(self._target.grants, self._target.swap_context.superuser)
        if rows:
            major = self._destination.server.major
            script = "\n".join(["BEGIN;", *(grant_or_fallback(row, major) for row in rows), "COMMIT;", ""])
            self.script(script, "granting memberships")
        if self._target.role_settings:
            self.script("\n".join([*self._target.role_settings, ""]), "the settings of the new roles")
        if self._roles and not self._destination.disposable:
            self._role_states = role_states(self._context, self._destination.login)

    def _load_roles(self) -> list[str]:
        return [one.role.name for one in self._databases if one.role and one.begun]

    def _stop(self) -> None:
        """End the sessions that are loading. Code of the dump could change their application name."""
        roles = ", ".join(["NULL", *map(literal, self._load_roles())])
        ours = f"application_name = {literal(application_name(self._context))} OR usename IN ({roles})"
        others = f"FROM pg_stat_activity WHERE pid <> pg_backend_pid() AND ({ours})"
        login, end = self._destination.login, f"SELECT count(pg_terminate_backend(pid)) {others}"
        query(short(self._context), login, end, database=login.home)

    def undo(self) -> None:
        """Drop what this run has created, and report what stays."""
        drop_made(self._context, self._target, roles=self._roles, states=self._role_states)

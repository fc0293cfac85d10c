"""Loads the snapshot into new databases beside the live ones, and removes them again on failure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from hasteward import (
    Algorithm,
    EngineContext,
    HastewardError,
    Progress,
    RestoreSource,
    RunFailed,
    Section,
    SectionBytes,
    StepDone,
    Unproven,
    Warned,
    end_orphans,
)
from hasteward_sql.postgresql.collect.catalog import EXTENSION_INDEXES, read_counts
from hasteward_sql.postgresql.collect.client import (
    LOAD_SETTINGS,
    NO_TRIGGERS,
    SETTINGS,
    Login,
    feed_section,
    psql,
    query,
    run_script,
)
from hasteward_sql.postgresql.facts.encoding import ANY_BYTES, printable
from hasteward_sql.postgresql.facts.errors import is_of_rights
from hasteward_sql.postgresql.facts.grants import grant_or_fallback, grants_in_order
from hasteward_sql.postgresql.facts.marks import new_mark
from hasteward_sql.postgresql.facts.ownership import normalized_rights
from hasteward_sql.postgresql.facts.quoting import identifier
from hasteward_sql.postgresql.facts.statements import Edit, edited
from hasteward_sql.postgresql.facts.without_rows import not_valid
from hasteward_sql.postgresql.names import CRON, NEW_PREFIX
from hasteward_sql.postgresql.restore import copies, timescale
from hasteward_sql.postgresql.restore.load_triggers import (
    FINDINGS,
    RUN_CHECKS,
    UNPOPULATED,
    WRAPPERS_BACK,
    enable_refresh,
    install,
    refresh,
    remove,
)
from hasteward_sql.postgresql.restore.maintain import with_maintain
from hasteward_sql.postgresql.restore.replay import Replayed, replaying, restriction, restricts, unwrapped
from hasteward_sql.postgresql.restore.role import LoadRole, drop_role
from hasteward_sql.postgresql.restore.sql import (
    create_database,
    drop_database,
    drop_loading,
    inside,
    prepare_database,
    properties,
    record,
    unconverted,
)
from hasteward_sql.postgresql.restore.swap import drop, run_as_superuser
from hasteward_sql.postgresql.restore.target import Destination, Item, Leftovers, Target

#: the scratch server can lock this many objects in one transaction
_LOCKABLE = 20_000
#: emit progress after this many bytes
_PROGRESS_BYTES = 4 * 1024 * 1024


def drop_all(
    context: EngineContext,
    destination: Destination,
    algorithm: Algorithm,
    left: Leftovers,
    *,
    phase: str = "restore",
) -> None:
    """Drop what interrupted runs left."""
    for database, job in left.tables:
        context.check_lease()
        schema = f"{NEW_PREFIX}{job}"
        sql = (
            f"BEGIN;\nDROP SCHEMA IF EXISTS {identifier(schema)} CASCADE;\n{drop_role(LoadRole.of(job).name)}"
        )
        sql += f"{record(destination.login, left.superuser, left.additions)}\nCOMMIT;\n"
        run_as_superuser(context, destination, algorithm, sql, f"dropping {schema}", database=database)
        context.reporter.emit(StepDone(phase, f"dropped the half-loaded table in {database}.{schema}"))
    for name in (*left.databases, *left.unwanted):
        context.check_lease()
        what = f"dropping {name}, left by an interrupted run,"
        sql = drop_loading(name) if name in left.databases else drop_database(name)
        drop(context, destination, algorithm, sql, what, database=name)
        context.reporter.emit(StepDone(phase, f"dropped {name}, left by an interrupted run"))
    for name in left.roles:
        context.check_lease()
        what = f"dropping role {name}, left by an interrupted run,"
        run_as_superuser(context, destination, algorithm, drop_role(name), what)
        context.reporter.emit(StepDone(phase, f"dropped role {name}, left by an interrupted run"))


def log_in(
    context: EngineContext, destination: Destination, algorithm: Algorithm, role: LoadRole, database: str = ""
) -> Login:
    """The login of the loading role, through the first host that lets it in."""
    problem, texts = "", destination.texts
    for host in destination.login_hosts:
        login, what = role.login(destination.login, host), f"the log-in of {role.name}"
        try:
            asked = (context, login, ANY_BYTES)
            run_script(*asked, what=what, algorithm=algorithm, database=database, settings=LOAD_SETTINGS)
        except RunFailed as error:
            problem = error.message
        else:
            return login
    raise RunFailed(
        f"{texts.server} rejects the login of the unprivileged role that loads the dump: {problem}",
        hint=f"{texts.login}; or --as-superuser, which runs all code in the dump as superuser",
        code="restore.login",
    )


def replay_command(
    context: EngineContext,
    destination: Destination,
    login: Login,
    database: str,
    options: Sequence[str],
    *,
    settings: Sequence[str] = LOAD_SETTINGS,
    skipped: int = 0,
    whole: bool = False,
) -> list[str]:
    """The command that runs SQL of the dump, and says the SQLSTATE of an error."""
    login = replace(login, major=destination.server.major)
    argv = [*psql(context, login, database, *options, settings=settings), "-v", "VERBOSITY=verbose"]
    argv += ["--single-transaction"] if whole else []
    argv += restriction(restricted=restricts(destination.client.number))
    return replaying(argv, skipped=skipped, fed=bool(login.feed))


class Loader:
    """Loads one snapshot, and remembers what it created so that it can be removed again."""

    def __init__(self, context: EngineContext, target: Target) -> None:
        self._context = context
        self._target = target
        self._destination = target.swap_context.destination
        itself = target.as_superuser or not self._destination.login.superuser
        self._role = None if itself else LoadRole.of(context.run.job)
        self._load_login = self._destination.login
        self._roles: list[str] = []
        self._databases: list[Item] = []
        self.checks: list[str] = []
        self.switched_off: list[str] = []
        self._all = self._fed = self._told = 0

    def script(
        self, script: str, what: str, *, database: str = "", settings: Sequence[str] = SETTINGS
    ) -> None:
        """Run a script as superuser."""
        asked = (self._context, self._destination, self._target.swap_context.algorithm, script, what)
        run_as_superuser(*asked, database=database, settings=settings)

    def _load_script(self, script: str, what: str, database: str = "") -> None:
        """Run a script as the loading role, with the settings of the application."""
        script = ANY_BYTES + script
        if self._role is None:
            self.script(script, what, database=database, settings=LOAD_SETTINGS)
            return
        algorithm = self._target.swap_context.algorithm
        asked = (self._context, self._load_login, script)
        run_script(*asked, what=what, algorithm=algorithm, database=database, settings=LOAD_SETTINGS)

    def drop_leftovers(self) -> None:
        """End the streams of interrupted runs, and drop their databases and roles."""
        end_orphans(self._context, self._destination.login.place)
        drop_all(
            self._context, self._destination, self._target.swap_context.algorithm, self._target.leftovers
        )

    def load(self, source: RestoreSource) -> None:
        """Load every selected section in stored order: roles come before the databases that need them."""
        items = {
            f"{kind}:{item.dumped_as}": item
            for item in self._target.items
            for kind in ("database", "sequences", "rights")
        }
        have = {section.key for section in source.manifest.sections}
        keys: Collection[str] = [*self._target.role_keys, *(have & items.keys())]
        self._all = sum(section.length for section in source.manifest.sections if section.key in keys)
        granted = False
        count = 0
        for section, stored in source.read(keys):
            if not granted and section.key in items:
                self._grant_memberships()
                granted = True
            match section.kind:
                case "database":
                    self._content(items[section.key], section, stored)
                case "sequences":
                    self._feed(items[section.key].loaded_as, section, stored, self._load_login)
                case "rights":
                    self._restore_rights(items[section.key], section, stored)
                case _:
                    self._one_role(section, stored)
            count += 1
        if count != len(keys):
            raise Unproven(f"the snapshot delivered {count} of {len(keys)} sections")
        self.checks.append(f"{count} sections verified by digest in {self._destination.texts.where}")
        self._drop_role()

    def _one_role(self, section: Section, stored: SectionBytes) -> None:
        if section.kind == "role":
            self._roles.append(section.name)
        self._feed("", section, stored, self._destination.login)

    def _grant_memberships(self) -> None:
        """Grant the memberships of new roles, before the databases that need them."""
        rows = grants_in_order(self._target.grants, self._target.swap_context.superuser)
        if rows:
            major = self._destination.server.major
            script = "\n".join(["BEGIN;", *(grant_or_fallback(row, major) for row in rows), "COMMIT;", ""])
            self.script(script, "granting memberships")

    def _create(self, item: Item, *, rows: bool = True) -> None:
        """Create the empty database, and with the first one the loading role."""
        role, destination = self._role, self._destination
        self._databases.append(item)
        run, first = self._context.run.id, len(self._databases) == 1
        if role is None:
            aids = ["BEGIN;", *install(item, destination.login.user, privileged=True, rows=rows), "COMMIT;"]
        else:
            aids = role.prepare(item, self._target.tablespaces, rows=rows)
        script = "SET search_path = pg_catalog;\n" + (role.create(run) if role and first else "")
        script += create_database(item, run, destination.server.major, role.name if role else None)
        script += prepare_database(destination.login, item) + inside(destination.login, item.loaded_as, aids)
        self.script(script, f"creating {item.name} and its extensions", settings=LOAD_SETTINGS)
        if role is not None and first:
            self._load_login = log_in(self._context, destination, self._target.swap_context.algorithm, role)

    def _content(self, item: Item, section: Section, stored: SectionBytes) -> None:
        self._create(item)
        # TimescaleDB merges the rows of its catalog by a trigger
        quiet = [] if self._role or timescale.uses(item) else [NO_TRIGGERS]
        counts = item.entry["counts"]
        whole = self._destination.disposable and counts is not None and sum(counts.values()) < _LOCKABLE
        asked = (item.loaded_as, section, stored, self._load_login)
        try:
            self._feed(
                *asked,
                "synchronous_commit=off",
                *quiet,
                settings=LOAD_SETTINGS,
                whole=whole,
                edit=self._edit(item),
            )
        except RunFailed as error:
            if self._role is None or error.hint or not is_of_rights(error.message):
                raise
            raise RunFailed(
                error.message,
                hint="it was loaded by an unprivileged role; --as-superuser runs all code in the dump as"
                " superuser: only if you trust everyone who could write to that database",
                code=error.code,
            ) from error

    def _edit(self, item: Item) -> Edit | None:
        """A foreign key into a table whose rows are not in the dump cannot be validated."""
        keys = item.entry.get("not_valid")
        return partial(not_valid, keys=keys, encoding=item.entry["encoding"]) if keys else None

    def define(self, item: Item, definitions: bytes) -> None:
        """Create a database of a disposable server from a dump without data, with the rights of a load."""
        self._create(item, rows=False)
        quiet = [] if self._role else [NO_TRIGGERS]
        script = b"".join(edited([unwrapped(definitions)], self._edit(item) or bytes))
        self._replay(self._load_login, item.loaded_as, script, f"defining {item.name}", *quiet)

    def _replay(self, login: Login, database: str, script: bytes, what: str, *options: str) -> None:
        """Run a short piece of the dump."""
        argv = replay_command(self._context, self._destination, login, database, options)
        feed_section(
            self._context, login, argv, [script], what=what, algorithm=self._target.swap_context.algorithm
        )

    def _restore_rights(self, item: Item, section: Section, stored: SectionBytes) -> None:
        """The last section of a database. CHECKs and ANALYZE call functions of the dump, so they run before
        the owners are restored; materialized views are refreshed afterwards.
        """
        role, name = self._role, item.loaded_as
        self._switch_off(item)
        noted = self._noted(name)
        if noted["checked"]:
            self._load_script(RUN_CHECKS, f"evaluating the CHECK constraints of {name}", name)
            noted = self._noted(name)
        if self._target.analyse:
            # Only where autovacuum is off: otherwise it collects the statistics within a minute, and the
            # restore need not wait for the pages that ANALYZE writes a second time.
            self._load_script("ANALYZE;\n", f"analyzing {name}", name)
        self._grant(item, section, stored)
        self._refresh(item, noted)
        superuser = self._target.swap_context.superuser
        script = unconverted(self._destination.login)
        script += with_maintain(self._target.source_major, self._destination.server.major)
        script += role.hand_over(item, superuser) if role else "\n".join([*remove(superuser), ""])
        self.script(
            script + properties(item, self._destination.login),
            f"the owner, rights and settings of {item.name}",
            database=name,
        )
        self._check_counts(item)
        self._context.reporter.emit(StepDone("restore", f"database {item.name}: loaded, digest verified"))

    def _switch_off(self, item: Item) -> None:
        """The loading role changes the jobs, because their table may have triggers of the dump."""
        if not item.copy:
            return
        context, name = self._context, item.loaded_as
        if item.uses(CRON):
            jobs = query(context, self._load_login, copies.ACTIVE_JOBS, database=name)
            self._load_script(copies.stop_jobs(item), f"switching off the jobs of {item.name}", name)
            self.switched_off += [copies.start_jobs(item, jobs)] if jobs else []
        if found := printable(query(context, self._destination.login, copies.SUBSCRIPTIONS, database=name)):
            what = f"switching off the subscriptions of {item.name}"
            self.script(ANY_BYTES + copies.WITHOUT_SLOTS, what, database=name)
            self.switched_off += [copies.start_subscription(item, one, context.run.job) for one in found]

    def _grant(self, item: Item, section: Section, stored: SectionBytes) -> None:
        """Replay the owners and privileges, which are SQL of ours."""
        text = normalized_rights(b"".join(bytes(piece) for piece in stored))
        login = self._destination.login
        argv = psql(self._context, login, item.loaded_as, NO_TRIGGERS)
        feed_section(
            self._context,
            login,
            replaying(argv, skipped=0, fed=bool(login.feed)),
            [WRAPPERS_BACK.encode(), text],
            what=f"the load of rights {section.name}",
            algorithm=Algorithm(section.algorithm),
            short=True,
        )

    def _noted(self, name: str) -> Mapping[str, Any]:
        """What the triggers have recorded during the load."""
        found: Mapping[str, Any] = query(self._context, self._destination.login, FINDINGS, database=name)
        return printable(found)

    def _refresh(self, item: Item, noted: Mapping[str, Any]) -> None:
        """Refresh materialized views with the rights of their owners; report each that fails."""
        name, login = item.loaded_as, self._destination.login
        for what in noted["broken"]:
            text = f"{item.name}: {what}; the rows are kept as dumped"
            self._context.reporter.emit(Warned("restore.check", text))
        if not noted["views"]:
            return
        self.script(
            unconverted(login) + enable_refresh(self._role.name if self._role else "", item.entry["owner"]),
            f"preparing the views of {name}",
            database=name,
        )
        self._load_script(refresh(analyse=self._target.analyse), f"refreshing the views of {name}", name)
        for view in query(self._context, login, UNPOPULATED, database=name):
            shown = printable(view)
            try:
                self._load_script(refresh([view]), f"the refresh of {shown}", name)
            except RunFailed as error:
                text = (
                    f"{item.name}: materialized view {shown} is empty: {error.message};"
                    f" after fixing that, run REFRESH MATERIALIZED VIEW {shown}"
                )
                self._context.reporter.emit(Warned("restore.view", text))

    def _drop_role(self) -> None:
        if self._role is not None:
            self.script(drop_role(self._role.name), f"dropping role {self._role.name}")

    def _feed(
        self,
        database: str,
        section: Section,
        stored: SectionBytes,
        login: Login,
        *options: str,
        settings: Sequence[str] = SETTINGS,
        whole: bool = False,
        edit: Edit | None = None,
    ) -> None:
        """Run one section through psql, in one transaction if `whole`. Its digest is computed on arrival
        and compared with the manifest.
        """
        what = f"the load of {section.kind} {section.name}"
        content = Replayed(stored, section, edit)
        asked = (self._context, self._destination, login, database, options)
        feed_section(
            self._context,
            login,
            replay_command(*asked, settings=settings, skipped=content.opening, whole=whole),
            self._with_progress(content),
            what=what,
            algorithm=Algorithm(section.algorithm),
            known=content.digest,
            short=section.kind != "database",
        )

    def _with_progress(self, pieces: Iterable[bytes | memoryview]) -> Iterator[bytes | memoryview]:
        """Pass the pieces on and emit progress."""
        for piece in pieces:
            self._fed += len(piece)
            yield piece
            if self._fed - self._told >= _PROGRESS_BYTES or not self._told:
                self._told = self._fed
                self._context.reporter.emit(Progress("restore", self._fed, self._all))

    def _check_counts(self, item: Item) -> None:
        expected = item.entry["counts"]
        if expected is None:
            self.checks.append(f"{item.name}: the dump has no object counts to compare")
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
        self.checks.append(
            f"{item.name}: {sum(expected.values())} objects of {len(expected)} kinds, as dumped"
        )

    def undo(self) -> None:
        """Drop everything that this run created, and report what could not be dropped."""
        run = self._context.run.id
        made = [
            (
                f"database {item.loaded_as}",
                drop_loading(item.new_name, new_mark(run, item.name)),
                item.loaded_as,
            )
            for item in reversed(self._databases)
        ]
        if self._role is not None:
            made.append((f"role {self._role.name}", drop_role(self._role.name), ""))
        made += [
            (f"role {name}", f"DROP ROLE IF EXISTS {identifier(name)};\n", "")
            for name in reversed(self._roles)
        ]
        stayed = []
        asked = (self._context, self._destination, self._target.swap_context.algorithm)
        # a synchronous standby may be what the load has failed of
        settings = (*SETTINGS, "synchronous_commit=local")
        for what, sql, database in made:
            try:
                drop(*asked, sql, f"dropping {what}", database=database, settings=settings)
            except HastewardError as error:
                stayed.append(f"{what} ({error.message})")
        reporter = self._context.reporter
        if stayed:
            text = f"the live databases are unchanged, but these could not be dropped: {'; '.join(stayed)}"
            reporter.emit(Warned("restore.left", f"{text}; the next restore drops the databases"))
        else:
            reporter.emit(StepDone("restore", "removed what was loaded: the live databases are unchanged"))

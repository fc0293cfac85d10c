"""The data types of a restore: the destination, its current state, the databases to load, and the swap."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from hasteward import AccessVerdict, Algorithm, ClusterRef, EngineContext, Plan, Section, ServerShare
from hasteward_sql.postgresql.collect.client import Login
from hasteward_sql.postgresql.facts.address import Address, Move
from hasteward_sql.postgresql.facts.manifest import DatabaseEntry, MembershipEntry
from hasteward_sql.postgresql.facts.marks import RECORD_IN, AddedTable, RestoreRecord, has_our_name, read_mark
from hasteward_sql.postgresql.facts.parameters import KnownParameters
from hasteward_sql.postgresql.facts.quoting import setting_items
from hasteward_sql.postgresql.facts.release import Release
from hasteward_sql.postgresql.names import CRON, NEW_PREFIX, OLD_PREFIX

#: Raises RunFailed if the server changed since the plan was made; called right before the swap.
UnchangedCheck = Callable[[EngineContext], None]
#: Returns the engine's notes for the plan about the databases that are swapped, or refuses.
NotesFor = Callable[[Sequence[str]], list[str]]
#: checks the free space for these databases and this growth of the WAL; returns notes for the plan, or
#: refuses
CapacityCheck = Callable[[Sequence["DatabaseRestore"], int], list[str]]


@dataclass(frozen=True, slots=True)
class Texts:
    """Names and commands for messages, as they apply where this server runs.

    `where` names the server (``pg-1``), `whole` everything that is restored (``the cluster``), `place` both
    in a title (``db/pg on its primary pg-1``). `psql` is a command that opens psql as superuser; the rest are
    hints.
    """

    place: str
    where: str
    whole: str
    server: str
    image: str
    psql: str
    extension: str
    tablespace: str
    login: str
    update: str
    setting: str = "set in the server's configuration:"
    #: Set if Patroni runs the server.
    patroni_scope: str = ""


@dataclass(frozen=True, slots=True)
class Destination:
    """The server to restore to, as verified by the engine.

    `client` is the version of its psql. `login_hosts` are the hosts through which a role with a password can
    log in; "" is psql's default connection.

    A `disposable` server is a scratch server. It loads the content of a database in one transaction: with
    ``wal_level=minimal`` the rows are then not written to the WAL, but all objects stay locked until the end.
    """

    cluster: ClusterRef
    login: Login
    server: Release
    client: Release
    login_hosts: tuple[str, ...]
    texts: Texts
    check_unchanged: UnchangedCheck
    disposable: bool = False

    def surveyed(self, found: ServerSurvey) -> Destination:
        """Return this destination with the digest algorithm that the survey found, which verifies uploads."""
        return replace(self, login=replace(self.login, algorithm=found.algorithm))


@dataclass(frozen=True, slots=True)
class LiveDatabase:
    """A database as it is in the server now."""

    oid: int
    name: str
    size: int
    comment: str | None
    template: bool
    connectable: bool
    sessions: int
    applications: tuple[str, ...]
    #: When it was last used; "" if that is not known.
    activity: str
    prepared: tuple[str, ...]
    slots: tuple[str, ...]
    subscriptions: tuple[str, ...]
    #: The mark that a swap has stored when it replaced this database.
    kept: str | None = None
    #: The `subscriptions` that are disabled and have no slot, as in a copy.
    switched_off: tuple[str, ...] = ()
    #: Whether our login has the privileges of its owner. A superuser always has.
    owned: bool = True
    #: The sessions in it that our login may not terminate.
    strangers: tuple[str, ...] = ()
    #: Whether a DROP DATABASE was interrupted.
    invalid: bool = False
    #: The loading roles that own it, or have something in it.
    load_roles: tuple[str, ...] = ()
    #: The mark of an unfinished load; see `loading_mark`.
    mark: str | None = None
    #: The `subscriptions` that are not enabled, with or without a slot.
    disabled: tuple[str, ...] = ()
    connection_limit: int = -1
    #: Who holds a lock on it from another database.
    lock_holders: tuple[str, ...] = ()

    @property
    def incomplete(self) -> bool:
        """Whether a restore began to load this database under a user's name, and has not finished."""
        return self.mark is not None and not has_our_name(self.name, self.comment)

    @property
    def loaded_by(self) -> str:
        """The id of the run that has marked this database as loading; "" if it has no such mark."""
        return str(read_mark(self.mark or self.comment).get("run", ""))


@dataclass(frozen=True, slots=True)
class LoadSessions:
    """How many sessions load side by side, and the `settings` that each has of its own.

    `for_small` are the sessions for many small databases, which need less memory and processor time each.
    """

    count: int = 1
    settings: tuple[str, ...] = ()
    for_small: LoadSessions | None = None
    #: whether each session has the second connection that psql needs to go from one database to the next
    can_reconnect: bool = False


@dataclass(frozen=True, slots=True)
class ServerSurvey:
    """The state of the server.

    `superuser` is the bootstrap superuser. `wal_growth` is the number of bytes of WAL before it is recycled.
    `autovacuum` is set if the server collects statistics itself. `extensions` are the available ones: True if
    the owner of a database may create them, without a superuser.
    """

    databases: Mapping[str, LiveDatabase]
    roles: frozenset[str]
    role_comments: Mapping[str, str | None]
    superuser: str
    extensions: Mapping[str, bool]
    memberships: frozenset[tuple[str, str]]
    tablespaces: frozenset[str]
    wal_growth: int
    autovacuum: bool
    algorithm: Algorithm
    #: ``name=value`` for all roles (under "") and for the bootstrap superuser
    settings: Mapping[str, Sequence[str]] = field(default_factory=dict)
    parameters: KnownParameters = field(default_factory=KnownParameters)
    #: Why commits wait for a synchronous standby; "" if they do not.
    waiting: str = ""
    sessions: LoadSessions = field(default_factory=LoadSessions)
    #: How many more sessions our login can have.
    connections: int = 0
    #: The records of restores that all logins have stored.
    records: tuple[RestoreRecord, ...] = ()
    #: The sessions that hold the lock of the server.
    holders: Sequence[Mapping[str, Any]] = ()
    #: For a plan: the replicas that may not follow a swap.
    replica_notes: tuple[str, ...] = ()
    #: Whether our login may create databases.
    createdb: bool = True
    #: Whether a replica is connected.
    has_replicas: bool = False
    #: The part of the server that is the cluster's.
    share: ServerShare = field(default_factory=ServerShare)
    address: Address = field(default_factory=Address)

    @property
    def record(self) -> RestoreRecord:
        """The record of restores that our login has stored in the server; empty if there is none."""
        holder = self.databases.get(RECORD_IN)
        return RestoreRecord.of(holder.kept if holder else None)


@dataclass(frozen=True, slots=True)
class DatabaseRestore:
    """One database to restore. `entry` is its part of the manifest's catalog.

    It is created as `new_name` and goes live as `name`; the `live` database is then kept as `old_name`.
    `search_path` is its owner's search path. If it is a `copy`, its original lives on under another name or
    in another cluster. If it `subscribes`, its subscriptions take over the slots of the original.
    """

    name: str
    new_name: str
    old_name: str
    section: Section
    entry: DatabaseEntry
    live: LiveDatabase | None
    search_path: tuple[str, ...] = ()
    copy: bool = False
    template: str = "template0"
    subscribes: bool = False
    #: Whether `live` is set aside before the load.
    vacates: bool = False
    #: Set if its jobs or foreign servers may name their own server under an address that has changed.
    move: Move | None = None

    @property
    def subscriptions(self) -> list[str]:
        """The names of the dumped subscriptions, from manifest entries such as ``subscription "Orders"``."""
        names = []
        # The manifest lists them among the objects that only a superuser can create.
        for description in self.entry["superuser"]:
            kind, _, quoted_name = description.partition(" ")
            if kind == "subscription":
                names.append(setting_items(quoted_name)[0])
        return names

    @property
    def one_moment(self) -> bool:
        """Whether the backup read its object counts and privileges in the dump's own transaction snapshot.

        Only then are they sure to match the dump. Older backups read them separately.
        """
        return bool(self.entry.get("one_moment"))

    def may_have(self, kind: str) -> bool:
        """Return whether the dump may have objects of this `kind`, such as "triggers".

        False only if the backup has counted none, and has counted at the same moment as it dumped.
        """
        if not self.one_moment:
            return True
        counts = self.entry["counts"] or {}
        return counts.get(kind) != 0

    @property
    def dumped_as(self) -> str:
        """The name of the database in the snapshot."""
        return self.section.name

    @property
    def loaded_as(self) -> str:
        """The name of the database while it is loaded: the temporary name, or already the final name.

        The final name is used if it is free and is the name in the dump, because extensions and functions may
        depend on it. Never with pg_cron, which would find the database and run its jobs too early.
        """
        can_use_own_name = (self.live is None or self.vacates) and self.name == self.dumped_as
        return self.name if can_use_own_name and not self.uses(CRON) else self.new_name

    @property
    def failed_name(self) -> str:
        """The name under which the partly loaded database is kept if a load under its final name fails.

        That is `old_name`, unless the live database was set aside before the load (`vacates`) and has it.
        """
        return f"{OLD_PREFIX}{self.new_name.removeprefix(NEW_PREFIX)}_part" if self.vacates else self.old_name

    def uses(self, extension: str) -> bool:
        """Whether the database has this extension."""
        return any(row["name"] == extension for row in self.entry["extensions"])


@dataclass(frozen=True, slots=True)
class Leftovers:
    """What interrupted runs have left under hasteward's names."""

    #: Half-loaded databases.
    databases: tuple[str, ...] = ()
    #: Replaced databases that --no-keep-old should have dropped.
    unwanted: tuple[str, ...] = ()
    #: Temporary loading roles.
    roles: tuple[str, ...] = ()
    #: Half-loaded tables, as pairs of the database's name and the table.
    tables: tuple[tuple[str, AddedTable], ...] = ()

    @property
    def names(self) -> tuple[str, ...]:
        """The names of all leftovers, as a plan shows them."""
        schemas = tuple(loading_schema(database, table) for database, table in self.tables)
        return self.databases + self.unwanted + schemas + self.roles

    def among(self, names: Collection[str]) -> Leftovers:
        """Return only the leftovers in `names`, such as those that an approved plan has listed."""
        return Leftovers(
            tuple(name for name in self.databases if name in names),
            tuple(name for name in self.unwanted if name in names),
            tuple(name for name in self.roles if name in names),
            tuple(table for table in self.tables if loading_schema(*table) in names),
        )


def loading_schema(database: str, table: AddedTable) -> str:
    """Return the name that plans use for a half-loaded table: its database and its staging schema."""
    return f"{database}.{NEW_PREFIX}{table.job}"


@dataclass(frozen=True, slots=True)
class SwapContext:
    """What a swap needs besides the databases to rename."""

    destination: Destination
    #: A database that is not renamed, to which the swap's session connects.
    session_database: str
    superuser: str
    #: Further statements for the swap's transaction.
    more: tuple[str, ...] = ()
    #: The record of restores that the transaction stores.
    record: RestoreRecord = field(default_factory=RestoreRecord)
    #: Moves the session that holds the server's lock to another database.
    move_lock: Callable[[str], None] = lambda _database: None
    #: Whether a connection is free for a second session, which terminates clients that connect late.
    spare_connection: bool = True


@dataclass(frozen=True, slots=True)
class RolePlan:
    """What a restore does about the roles that the server lacks, by core's `verdict`."""

    new: tuple[str, ...] = ()
    #: The role memberships to grant.
    grants: tuple[MembershipEntry, ...] = ()
    verdict: AccessVerdict = field(default_factory=AccessVerdict)
    #: By role, the statements that take its login and its server-wide rights, right after its creation.
    confinements: Mapping[str, Sequence[str]] = field(default_factory=dict)
    #: The statements that enable the roles that an earlier restore has confined.
    releases: tuple[str, ...] = ()
    #: By confined role, the SQL with which a person gives it all that it had.
    remedies: Mapping[str, str] = field(default_factory=dict)
    notes: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class PreparedRestore:
    """A restore of databases that has passed all checks, with everything that is needed to carry it out."""

    swap_context: SwapContext
    items: tuple[DatabaseRestore, ...]
    new_roles: tuple[str, ...]
    #: The keys of the snapshot's sections that create the `new_roles` and their settings.
    role_keys: tuple[str, ...]
    #: The role memberships to grant.
    grants: tuple[MembershipEntry, ...]
    leftovers: Leftovers
    tablespaces: tuple[str, ...]
    keep_old: bool
    as_superuser: bool
    analyse: bool
    plan: Plan
    source_major: int = 0
    role_plan: RolePlan = field(default_factory=RolePlan)
    #: Statements that run instead of the snapshot's ``role-settings`` sections.
    role_settings: tuple[str, ...] = ()
    #: Owners whose objects stay with a non-superuser login, because it is not a member of them.
    foreign: frozenset[str] = frozenset()
    sessions: LoadSessions = field(default_factory=LoadSessions)
    #: Whether a non-superuser login may leave out what it cannot create.
    leave_out: bool = False
    #: Whether an empty live database is filled instead of being swapped.
    in_place: bool = False
    #: Whether indexes, constraints and views that cannot be created are skipped.
    may_skip: bool = False
    #: The server's parameters, if its major version is newer than the dump's.
    known_parameters: KnownParameters | None = None
    #: The result's lines about the role settings of a copy that lose a password.
    switched_off: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class IncomingDatabase:
    """The database that a swap makes live: its current name, its oid and its new properties.

    `limit` is None if its connection limit stays; `kept` is set if it is a replaced database that comes back.
    """

    name: str
    oid: int
    comment: str | None
    limit: int | None
    template: bool
    kept: bool = False


@dataclass(frozen=True, slots=True)
class DatabaseExchange:
    """One name of a swap: `incoming` gets it, and `outgoing`, which has it now, is renamed to `old_name`."""

    name: str
    incoming: IncomingDatabase | None
    outgoing: LiveDatabase | None
    old_name: str
    #: Whether `outgoing` has been renamed already.
    vacated: bool = False

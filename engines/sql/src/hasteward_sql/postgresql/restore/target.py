"""Data types of a restore after all checks have passed."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from hasteward import Algorithm, ClusterRef, EngineContext, Plan, Section, ServerShare
from hasteward_sql.postgresql.collect.client import Login
from hasteward_sql.postgresql.facts.marks import (
    RECORD_IN,
    AddedTable,
    Record,
    has_our_name,
    read_mark,
)
from hasteward_sql.postgresql.facts.quoting import setting_items
from hasteward_sql.postgresql.facts.release import Release
from hasteward_sql.postgresql.names import CRON, NEW_PREFIX, OLD_PREFIX

#: raises RunFailed if the server changed since the plan was made; called right before the swap
UnchangedCheck = Callable[[EngineContext], None]
#: returns the engine's notes for the plan about the databases that are swapped, or refuses
NotesFor = Callable[[Sequence[str]], list[str]]
#: checks the free space for these databases and this growth of the WAL; returns notes for the plan, or
#: refuses
CapacityCheck = Callable[[Sequence["Item"], int], list[str]]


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
    #: set if Patroni runs the server
    patroni_scope: str = ""


@dataclass(frozen=True, slots=True)
class Destination:
    """The server to restore to, as verified by the engine.

    `client` is the version of its psql. `login_hosts` are the hosts through which a role with a password can
    log in; "" is psql's default connection.

    If it is `disposable`, the content of a database is loaded in one transaction. With ``wal_level=minimal``
    its rows are then not written to the WAL, but all its objects stay locked until the end.
    """

    cluster: ClusterRef
    login: Login
    server: Release
    client: Release
    login_hosts: tuple[str, ...]
    texts: Texts
    check_unchanged: UnchangedCheck
    disposable: bool = False

    def surveyed(self, found: Survey) -> Destination:
        """The same, with the digest that proves what is sent to it."""
        return replace(self, login=replace(self.login, algorithm=found.algorithm))


@dataclass(frozen=True, slots=True)
class LiveDatabase:
    """A database of the server now; `activity` says when it was last used, if known.

    `kept` is the mark of a replaced database. `switched_off` are the `subscriptions` that are disabled and
    have no slot, as in a copy. If our login is no superuser, the database may not be `owned` by it, and it
    cannot end the sessions in `strangers`. It is `invalid` if its drop was interrupted.
    `load_roles` are the loading roles that own it, or have something in it. `mark` is its `loading_mark`.
    """

    oid: int
    name: str
    size: int
    comment: str | None
    template: bool
    connectable: bool
    sessions: int
    applications: tuple[str, ...]
    activity: str
    prepared: tuple[str, ...]
    slots: tuple[str, ...]
    subscriptions: tuple[str, ...]
    kept: str | None = None
    switched_off: tuple[str, ...] = ()
    owned: bool = True
    strangers: tuple[str, ...] = ()
    invalid: bool = False
    load_roles: tuple[str, ...] = ()
    mark: str | None = None
    #: the `subscriptions` that are not enabled, with or without a slot
    disabled: tuple[str, ...] = ()
    connection_limit: int = -1
    #: who holds a lock on it from another database
    lock_holders: tuple[str, ...] = ()

    @property
    def incomplete(self) -> bool:
        """Whether it has a user's name, and is still marked as loading."""
        return self.mark is not None and not has_our_name(self.name, self.comment)

    @property
    def loaded_by(self) -> str:
        """The run in its mark; "" if it has none."""
        return str(read_mark(self.mark or self.comment).get("run", ""))


@dataclass(frozen=True, slots=True)
class Sessions:
    """How many sessions load side by side, and the `settings` that each has of its own.

    `for_small` are the sessions for many small databases, which need less memory and processor time each.
    """

    count: int = 1
    settings: tuple[str, ...] = ()
    for_small: Sessions | None = None


@dataclass(frozen=True, slots=True)
class Survey:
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
    #: all parameters of this version
    parameters: frozenset[str] = frozenset()
    #: why every commit waits; "" if none does
    waiting: str = ""
    sessions: Sessions = field(default_factory=Sessions)
    #: how many more sessions our login can have
    connections: int = 0
    #: of all logins
    records: tuple[Record, ...] = ()
    #: the sessions that hold the lock of the server
    holders: Sequence[Mapping[str, Any]] = ()
    #: for a plan: the replicas that may not follow a swap
    replica_notes: tuple[str, ...] = ()
    #: whether our login may create databases
    createdb: bool = True
    #: whether any is connected
    has_replicas: bool = False
    #: the part of the server that is the cluster's
    share: ServerShare = field(default_factory=ServerShare)

    @property
    def record(self) -> Record:
        """That of our login."""
        holder = self.databases.get(RECORD_IN)
        return Record.of(holder.kept if holder else None)

    def knows(self, setting: str) -> bool:
        """Whether this version has the parameter of ``name=value``; names with a dot are custom ones."""
        name = setting.partition("=")[0]
        return "." in name or name in self.parameters


@dataclass(frozen=True, slots=True)
class Item:
    """One database to restore. `entry` is its part of the manifest's catalog.

    `search_path` is that of its owner. The database is created as `new_name`. If it is a `copy`, its
    original lives on under another name or in another cluster. If it `subscribes`, its subscriptions take
    the slots of the original.
    """

    name: str
    new_name: str
    old_name: str
    section: Section
    entry: Mapping[str, Any]
    live: LiveDatabase | None
    search_path: tuple[str, ...] = ()
    copy: bool = False
    template: str = "template0"
    subscribes: bool = False
    #: whether `live` is set aside before the load
    vacates: bool = False

    @property
    def subscriptions(self) -> list[str]:
        """The names of those in the dump."""
        objects = (text.partition(" ") for text in self.entry["superuser"])
        return [setting_items(name)[0] for kind, _, name in objects if kind == "subscription"]

    @property
    def one_moment(self) -> bool:
        """Whether `entry` and the section ``rights`` were read in the snapshot of the dump."""
        return bool(self.entry.get("one_moment"))

    def may_have(self, kind: str) -> bool:
        """False if the dump is known to have no objects of this counted kind."""
        return not self.one_moment or (self.entry["counts"] or {}).get(kind) != 0

    @property
    def dumped_as(self) -> str:
        """Its name in the snapshot."""
        return self.section.name

    @property
    def loaded_as(self) -> str:
        """Its name while it is loaded: the one that it was dumped with if that is free, since extensions and
        functions may depend on it. But not if pg_cron could find it by that name and run its jobs too early.
        """
        free = (self.live is None or self.vacates) and self.name == self.dumped_as
        return self.name if free and not self.uses(CRON) else self.new_name

    @property
    def failed_name(self) -> str:
        """The name under which it is kept if a load under its own name fails."""
        return f"{OLD_PREFIX}{self.new_name.removeprefix(NEW_PREFIX)}_part" if self.vacates else self.old_name

    def uses(self, extension: str) -> bool:
        """Whether the database has this extension."""
        return any(row["name"] == extension for row in self.entry["extensions"])


@dataclass(frozen=True, slots=True)
class Leftovers:
    """Left by interrupted runs under names of ours: half-loaded databases, replaced ones that should be gone,
    roles, and half-loaded tables with their databases.
    """

    databases: tuple[str, ...] = ()
    unwanted: tuple[str, ...] = ()
    roles: tuple[str, ...] = ()
    tables: tuple[tuple[str, AddedTable], ...] = ()

    @property
    def names(self) -> tuple[str, ...]:
        """All of them."""
        return (
            *self.databases,
            *self.unwanted,
            *(loading_schema(*table) for table in self.tables),
            *self.roles,
        )

    def among(self, names: Collection[str]) -> Leftovers:
        """Only those that a plan has named."""
        return Leftovers(
            tuple(name for name in self.databases if name in names),
            tuple(name for name in self.unwanted if name in names),
            tuple(name for name in self.roles if name in names),
            tuple(table for table in self.tables if loading_schema(*table) in names),
        )


def loading_schema(database: str, table: AddedTable) -> str:
    """What plans call a half-loaded table."""
    return f"{database}.{NEW_PREFIX}{table.job}"


@dataclass(frozen=True, slots=True)
class SwapContext:
    """How names are swapped: `session_database` is not renamed, so the session that swaps connects to it.

    `more` are statements for the same transaction, which also stores the `record`. `move_lock` takes the lock
    of the server into another database. Without a `spare_connection`, no second session ends late clients.
    """

    destination: Destination
    session_database: str
    superuser: str
    more: tuple[str, ...] = ()
    record: Record = field(default_factory=Record)
    move_lock: Callable[[str], None] = lambda _database: None
    spare_connection: bool = True


@dataclass(frozen=True, slots=True)
class Target:
    """Everything that the restore needs. `foreign` are owners whose objects stay with a login that is no
    superuser, and `role_settings` the statements that it runs in place of those sections. Such a login may
    `leave_out` what it cannot create, and may fill an empty database `in_place`.
    """

    swap_context: SwapContext
    items: tuple[Item, ...]
    new_roles: tuple[str, ...]
    role_keys: tuple[str, ...]
    grants: tuple[Mapping[str, Any], ...]
    leftovers: Leftovers
    tablespaces: tuple[str, ...]
    keep_old: bool
    as_superuser: bool
    analyse: bool
    plan: Plan
    source_major: int = 0
    role_settings: tuple[str, ...] = ()
    foreign: frozenset[str] = frozenset()
    sessions: Sessions = field(default_factory=Sessions)
    leave_out: bool = False
    in_place: bool = False
    #: as in `RestoreOptions`
    may_skip: bool = False


@dataclass(frozen=True, slots=True)
class Incoming:
    """The database that gets a name: its current name, its oid and its new properties.

    `limit` is None if its connection limit stays; `kept` is set if it is a replaced database that comes back.
    """

    name: str
    oid: int
    comment: str | None
    limit: int | None
    template: bool
    kept: bool = False


@dataclass(frozen=True, slots=True)
class Exchange:
    """One name of a swap: `incoming` gets it, and `outgoing`, which has it now, is renamed to `old_name`."""

    name: str
    incoming: Incoming | None
    outgoing: LiveDatabase | None
    old_name: str
    #: whether `outgoing` has been renamed already
    vacated: bool = False

"""The types of the manifest's catalog, which describes the dumped server and never contains a secret. Pure.

The catalog is stored as JSON, exactly as these dictionaries have it. A key is `NotRequired` if it is written
only when it applies, or if an older release did not write it.
"""

from __future__ import annotations

from typing import Any, Literal, NotRequired, TypedDict, cast

from hasteward import Manifest


class GrantEntry(TypedDict):
    """A privilege that was granted on a database."""

    grantor: str
    #: None for PUBLIC
    grantee: str | None
    privilege: str
    grantable: bool


class ParameterGrantEntry(GrantEntry):
    """A privilege that was granted on the server's parameter `name`."""

    name: str


class SettingsEntry(TypedDict):
    """The settings of a role in one database."""

    #: None for all roles
    role: str | None
    #: each as ``name=value``
    config: list[str]


class ExtensionEntry(TypedDict):
    """An extension that is installed in a database."""

    name: str
    version: str
    schema: str
    #: whether it has tables whose rows are dumped
    config: bool
    #: whether its schema is there before the content is
    outside: bool


class PartitionKeyEntry(TypedDict):
    """A foreign key that each partition gets by itself, because their table cannot have it NOT VALID."""

    #: an item of `ExcludedRowsEntry.not_valid`
    key: list[str]
    #: each as ``[schema, table]``
    partitions: list[list[str]]


class DatabaseProperties(TypedDict):
    """What the shared catalogs say about a database. A column that the server lacks is None."""

    encoding: str
    collate: str
    ctype: str
    #: "libc", "icu" or "builtin"
    provider: str
    icu_locale: str | None
    icu_rules: str | None
    owner: str
    tablespace: str
    is_template: bool
    connection_limit: int
    #: None, like `grants`, if the database has the default privileges
    acl: list[str] | None
    grants: list[GrantEntry] | None
    comment: str | None
    settings: list[SettingsEntry]
    #: the size on disk
    bytes: int | None
    #: whether each subscription is enabled; only if there are any
    subscriptions: NotRequired[dict[str, bool]]


class ContentEntry(TypedDict):
    """The objects in a database."""

    #: The number of objects of each kind. None if objects were created or dropped during a dump whose catalog
    #: could not be read in the same snapshot.
    counts: dict[str, int] | None
    #: how many of the indexes are on tables of extensions
    extension_indexes: NotRequired[int | None]
    #: what only a superuser can create
    superuser: list[str]
    extensions: list[ExtensionEntry]


class TablesEntry(TypedDict, total=False):
    """The measurements of a database's tables, if its dump was understood; see `DumpProof` for the keys."""

    rows: dict[str, str]
    referenced: list[str]
    cyclic: list[str]


class ExcludedRowsEntry(TypedDict, total=False):
    """The rows that a database's dump leaves out, if there are any."""

    #: the tables whose rows were excluded or unread, each as ``[schema, table]``
    emptied: list[list[str]]
    #: the foreign keys into these tables, each as ``[schema, table, key]``
    not_valid: list[list[str]]
    on_partitions: list[PartitionKeyEntry]


class DatabaseEntry(DatabaseProperties, ContentEntry, TablesEntry, ExcludedRowsEntry):
    """All that the catalog records about one database."""

    #: whether all this was read in the snapshot of its dump
    one_moment: NotRequired[bool]
    #: by ``SCHEMA.TABLE``, the bytes on disk of the largest tables, as last counted
    sizes: NotRequired[dict[str, int]]
    #: the roles that its content and privileges name
    roles: NotRequired[list[str]]
    #: lc_monetary of the dump; only if a column can hold money
    money_locale: NotRequired[str]
    #: true, and only there, if it had traces of a load; see `dump.incomplete`
    incomplete: NotRequired[bool]
    #: each as ``KIND LENGTH WORK TABLE``, see `facts.spans`; only if the database is large
    spans: NotRequired[list[str]]
    #: the tables of extensions whose rows are not in the dump
    left_out: NotRequired[list[str]]
    #: the unlogged tables, which have no rows, as ``SCHEMA.TABLE``; only of a standby or a recovery
    unlogged: NotRequired[list[str]]
    #: true, and only there, if it is from a foreign dump that had its content, but not its properties
    bare: NotRequired[bool]
    #: only of a foreign dump: the tables that it defines without having read their rows
    unread: NotRequired[list[str]]
    #: Never stored. With ``--owner``, a restore changes the entry, and keeps the stored entry here.
    dumped: NotRequired[DatabaseEntry]
    #: Never stored. With ``--owner``, the statements of policies that the load replaces, and their new text.
    policies: NotRequired[dict[str, str]]


class RoleEntry(TypedDict):
    """A role, without its password."""

    name: str
    superuser: bool
    inherit: bool
    createrole: bool
    createdb: bool
    login: bool
    replication: bool
    bypassrls: bool
    connection_limit: int
    valid_until: str | None
    comment: str | None
    #: its settings for all databases, each as ``name=value``
    settings: list[str] | None


#: the keys of a `RoleEntry` that grant the role a power
RoleAttribute = Literal["superuser", "createrole", "createdb", "login", "replication", "bypassrls"]


class MembershipEntry(TypedDict):
    """The membership of `member` in `role`. `inherit` and `set` are None before PostgreSQL 16."""

    role: str
    member: str
    grantor: str | None
    admin: bool
    inherit: bool | None
    set: bool | None


class TablespaceEntry(TypedDict):
    """A tablespace. A restore does not create it."""

    name: str
    owner: str
    location: str
    options: list[str] | None


class Catalog(TypedDict):
    """The catalog of a PostgreSQL dump. An engine may add facts about the server."""

    #: the name of the bootstrap superuser
    superuser: NotRequired[str]
    #: the settings for all roles, each as ``name=value``
    settings: NotRequired[list[str]]
    #: the server's settings on which a load depends
    configuration: NotRequired[dict[str, str]]
    #: the settings that say where the server listens
    address: NotRequired[dict[str, str]]
    parameters: NotRequired[list[ParameterGrantEntry]]
    roles: NotRequired[list[RoleEntry]]
    memberships: NotRequired[list[MembershipEntry]]
    tablespaces: NotRequired[list[TablespaceEntry]]
    databases: dict[str, DatabaseEntry]
    #: the databases that are not in the dump
    excluded: NotRequired[list[str]]
    #: whether the server was a standby, so that unlogged tables have no rows
    standby: NotRequired[bool]
    #: by database, the tables whose rows were excluded or unread, as ``SCHEMA.TABLE``; only if there are any
    without_rows: NotRequired[dict[str, list[str]]]
    #: what was not dumped because that needs a superuser; only if there is any
    unseen: NotRequired[list[str]]
    #: such as "pgBackRest stanza main", if the server archived its WAL there; ``config init`` names it
    log_archive: NotRequired[str]
    #: core adds this to the dump of a recovered server
    recovered: NotRequired[dict[str, Any]]
    #: Never stored. With ``--owner``, the only roles that a restore creates.
    stand_ins: NotRequired[list[str]]


def catalog_of(manifest: Manifest) -> Catalog:
    """Return the engine's part of a manifest as a typed dictionary, without validating it."""
    return cast("Catalog", manifest.catalog)

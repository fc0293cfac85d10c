"""The engine's part of a manifest: names and counts, no passwords. Pure.

A key that is not required is missing in the manifests of earlier versions, or where it has nothing to say.
"""

from datetime import datetime
from typing import NotRequired, TypedDict, cast

from hasteward import Manifest

#: A smaller difference between two clocks cannot be told from the time that a query takes.
_SAME_CLOCK = 5


class SpansEntry(TypedDict, total=False):
    """Where the tables of a schema can be cut: the bytes of settings at the beginning, and each `Span`."""

    head: int
    spans: list[list[int]]


class SchemaEntry(SpansEntry):
    """One schema; see `Schema`."""

    charset: str
    collation: str
    bytes: int
    #: the storage engine of each table and sequence
    tables: dict[str, str]
    #: objects by kind; None if they changed during the dump
    counts: dict[str, int] | None
    #: bytes on disk of the largest tables
    sizes: NotRequired[dict[str, int]]
    #: the size of each table's rows in the dump, and the tables that others refer to; see `DumpProof`
    rows: NotRequired[dict[str, str]]
    referenced: NotRequired[list[str]]
    cyclic: NotRequired[list[str]]
    comment: NotRequired[str]
    encrypted: NotRequired[bool | None]
    #: whether all tables are known to lie in the data directory
    movable: NotRequired[bool]
    sequences: NotRequired[list[str]]
    versioned: NotRequired[list[str]]
    #: tables whose rows an option file has left out
    without_rows: NotRequired[list[str]]
    #: FLOAT columns, as TABLE.COLUMN
    rounded: NotRequired[list[str]]
    #: tables without transactions that were locked or unchanged, and so are of the snapshot's moment
    consistent: NotRequired[list[str]]
    #: the tables that have triggers
    triggered: NotRequired[list[str]]
    #: whether a restore had left it incomplete, so that its tables may have `write_barriers`
    incomplete: NotRequired[bool]
    #: whether it is from a foreign dump that had its content, but not its character set
    bare: NotRequired[bool]
    #: only of a foreign dump: the tables of which it does not show that it has read their rows
    unread: NotRequired[list[str]]


class CrossingEntry(TypedDict):
    """The foreign key `key` of `schema`.`table`, which refers to the schema `target`."""

    schema: str
    table: str
    key: str
    target: str


class Setup(TypedDict, total=False):
    """The server's variables and plugins that loading depends on."""

    variables: dict[str, str]
    plugins: list[str]
    #: whether it ran events
    scheduler: bool


class BinlogPosition(TypedDict):
    """The dump has every transaction before `offset` in `file`, and none after it.

    `server_id` and `hostname` say whose log it is: each replica and each Galera member has its own.
    """

    file: str
    offset: int
    gtid: str
    server_id: int
    hostname: str


class ConditionalPosition(TypedDict):
    """A position that need not hold for the tables that the log changes between it and the dump's end.

    It has its own key, so that a release that does not check this sees no position.
    """

    position: BinlogPosition
    end_file: str
    end_offset: int


class ServerTime(TypedDict):
    """When a dump ran by the clock of the server, in whole seconds since 1970."""

    started: int
    finished: int


class LackingEntry(TypedDict):
    """A `SkippedObject` of a recovery. `schema` and `table` are the names that its `sql` uses."""

    schema: str
    table: str
    kind: str
    name: str
    reason: str
    sql: str


class DoubtEntry(TypedDict):
    """A table that a recovery may have given other rows than it had."""

    schema: str
    table: str
    reason: str
    lacking: NotRequired[list[LackingEntry]]


class Catalog(TypedDict):
    """What a manifest records about the dumped server and its schemas."""

    flavour: str
    schemas: dict[str, SchemaEntry]
    accounts: list[str]
    #: the schemas of earlier restores, which were not dumped
    excluded: list[str]
    galera: bool
    #: whether the server had no other schemas of users, whatever was selected
    has_all_schemas: NotRequired[bool]
    lower_case_table_names: NotRequired[int]
    time_zone: NotRequired[str]
    crossings: NotRequired[list[CrossingEntry]]
    #: the grants of each account
    rights: NotRequired[dict[str, list[str]]]
    servers: NotRequired[list[str]]
    tablespaces: NotRequired[list[str]]
    setup: NotRequired[Setup]
    #: by schema, the tables whose rows the selection has left out
    without_rows: NotRequired[dict[str, list[str]]]
    #: whether the InnoDB rows of all schemas were read in one transaction
    one_moment: NotRequired[bool]
    #: whether FLOAT values have all their digits
    exact_floats: NotRequired[bool]
    binlog: NotRequired[BinlogPosition]
    #: in place of `binlog`, if some tables have no snapshot or DDL ran during the dump
    conditional_binlog: NotRequired[ConditionalPosition]
    #: why a server with a binary log has given neither
    no_position: NotRequired[str]
    server_time: NotRequired[ServerTime]
    #: only in an import: the accounts that were made up for definers which the dump did not have
    stand_ins: NotRequired[list[str]]
    #: only in a recovered snapshot
    doubts: NotRequired[list[DoubtEntry]]
    #: by schema, whether each event was enabled in the cluster; the dumped member may not show that
    events: NotRequired[dict[str, dict[str, bool]]]
    #: by schema, the highest next value of each sequence among the Galera members; see `sequences`
    next_values: NotRequired[dict[str, dict[str, int]]]


def may_have_events(entry: SchemaEntry) -> bool:
    """Return whether a dumped schema has events, or may have some because they were not counted."""
    counts = entry.get("counts") or {}
    return bool(counts.get("events", 1))


def tables_without_rows(catalog: Catalog, schema: str) -> set[str]:
    """Return the tables of a schema whose rows the selection or an option file has left out of the dump."""
    by_selection = catalog.get("without_rows", {}).get(schema, ())
    # Up to 0.2.2, ignore-table-data in an option file applied to a backup.
    by_option_file = catalog["schemas"][schema].get("without_rows", ())
    return {*by_selection, *by_option_file}


def lacks_rows(catalog: Catalog) -> bool:
    """Return whether the rows of any table were left out of the dump."""
    return any(tables_without_rows(catalog, schema) for schema in catalog["schemas"])


def has_exact_floats(manifest: Manifest) -> bool:
    """Return whether the dump has all digits of its FLOAT values. Up to 0.2.3 it had six."""
    return bool(manifest.catalog.get("exact_floats"))


def has_position(catalog: Catalog) -> bool:
    """Return whether the dump has a position in the binary log, which point-in-time recovery needs."""
    return "binlog" in catalog or "conditional_binlog" in catalog


def position_of(catalog: Catalog) -> BinlogPosition:
    """Return the position in the binary log at which a replay onto this dump begins."""
    if "conditional_binlog" in catalog:
        return catalog["conditional_binlog"]["position"]
    return catalog["binlog"]


def dump_time(manifest: Manifest, ahead: int) -> ServerTime:
    """Return when the dump ran, by the server's clock; an estimate if only the client's time is recorded.

    `ahead` is by how many seconds the server's clock is ahead of ours.
    """
    catalog = catalog_of(manifest)
    if "server_time" in catalog:
        return catalog["server_time"]
    ahead = ahead if abs(ahead) > _SAME_CLOCK else 0
    return {
        "started": int(datetime.fromisoformat(manifest.started).timestamp()) + ahead,
        "finished": int(datetime.fromisoformat(manifest.finished).timestamp()) + ahead,
    }


def catalog_of(manifest: Manifest) -> Catalog:
    """Return the engine's part of a manifest as a typed dictionary, without validating it."""
    return cast("Catalog", manifest.catalog)

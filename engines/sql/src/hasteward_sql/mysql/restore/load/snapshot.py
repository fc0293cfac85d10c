"""Loads accounts and schemas of a snapshot into a server, reading the stored file once."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Callable, Collection, Generator, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import chain

from hasteward import (
    AccessVerdict,
    ChecksumMatch,
    EngineContext,
    Lack,
    LackKind,
    Manifest,
    RestoreSource,
    RunFailed,
    Section,
    SectionBytes,
    StepDone,
    Unproven,
    Warned,
    Workers,
    counted,
    some_of,
)
from hasteward_sql.mysql.collect.accounts import create_accounts, open_journal
from hasteward_sql.mysql.collect.capacity import LoadCapacity, end_statements, read_load_capacity
from hasteward_sql.mysql.collect.catalog import CrossSchemaKey, Schema, read_schemas
from hasteward_sql.mysql.collect.client import Flavour, Server, release
from hasteward_sql.mysql.collect.foreign_keys import OWN_KEYS, crossings_of, drop_waiting_keys, redirect_keys
from hasteward_sql.mysql.collect.lacks import report_lack
from hasteward_sql.mysql.collect.marks import create_marker_sql, origin_sql, set_mark_sql
from hasteward_sql.mysql.collect.remote_servers import missing_servers
from hasteward_sql.mysql.dump.section_writer import schema_options_sql
from hasteward_sql.mysql.facts.compatibility import (
    needs_new_row_end,
    rejects_sandbox,
    strip_first_sandbox,
    with_autocommit,
    with_new_row_end,
    with_unique_checks,
)
from hasteward_sql.mysql.facts.manifest import SchemaEntry, catalog_of, has_exact_floats
from hasteward_sql.mysql.facts.preamble import SelectsSchemaError, checked_head, with_invalid_dates
from hasteward_sql.mysql.facts.program_rewrite import Rewrite
from hasteward_sql.mysql.facts.quoting import identifier
from hasteward_sql.mysql.facts.rejections import Rejection, rejection_in
from hasteward_sql.mysql.facts.scanner import Chunks
from hasteward_sql.mysql.facts.table_filter import (
    detached_definition,
    only_table,
    with_definitions,
    without_tables,
)
from hasteward_sql.mysql.facts.table_offsets import Span
from hasteward_sql.mysql.restore.inert.programs import leave_out_programs
from hasteward_sql.mysql.restore.inert.tables import InertTables
from hasteward_sql.mysql.restore.load.empty_schema import abandon_schema, is_linked, marked_sql, stands_alone
from hasteward_sql.mysql.restore.load.generated_columns import recompute_generated_columns
from hasteward_sql.mysql.restore.load.json_rows import with_exact_json
from hasteward_sql.mysql.restore.load.parallel import SchemaLoader, index_work, short_upload_limit
from hasteward_sql.mysql.restore.load.rounded_floats import find_rounded
from hasteward_sql.mysql.restore.load.salvage import Salvage
from hasteward_sql.mysql.restore.load.sequences import advance_sequences
from hasteward_sql.mysql.restore.programs.events import how_to_enable
from hasteward_sql.mysql.restore.programs.routine_grants import ROUTINE_GRANTS
from hasteward_sql.mysql.restore.server.checks import check_movable, local_names
from hasteward_sql.mysql.restore.server.cleanup import drop_ours
from hasteward_sql.mysql.restore.server.write_barriers import WriteBarriers
from hasteward_sql.mysql.restore.swap.schemas import SwapNames
from hasteward_sql.mysql.restore.table.damaged_tables import DamagedTable
from hasteward_sql.mysql.restore.table.dropped_table import TableAttachments

#: bytes of the files in which indexes are sorted, for each byte of rows in the dump
_SORT_SPACE_FACTOR = 3
#: Every server has these, so only its policy replaces them, as a provider's does. The rows are all there.
_REPLACED_BY_POLICY = ("MYISAM", "ARIA", "MEMORY", "CSV", "INNODB")


@dataclass(frozen=True, slots=True)
class RestoreItem:
    """One schema to restore, or only its `table`.

    `name` is the schema's name in the snapshot, and `entry` its part of the manifest. `names` has its names
    on the server, and `live` is what the server has now. `rewrite` changes its programs and views.
    """

    name: str
    names: SwapNames
    entry: SchemaEntry
    live: Schema
    rewrite: Rewrite | None = None
    table: str = ""
    #: the table's triggers, foreign keys and grants; set if a dropped table comes back under its own name
    belongings: TableAttachments | None = None
    barriers: WriteBarriers | None = None
    #: whether the table exists, and gets the loaded rows
    replaces_rows: bool = False
    #: the damaged tables that are taken out of the live schema first; `live` is without them
    damaged: tuple[DamagedTable, ...] = ()
    #: set in a copy; `entry` is then without the tables that the copy leaves out
    inert: InertTables | None = None
    #: the grants that come back with the routines that `live` lacks
    routine_grants: Sequence[str] = ()


@dataclass(slots=True)
class LoadState:
    """What a load has to create besides tables, and what it collects for the rest of the restore."""

    #: the accounts and the remote servers to create
    accounts: Collection[str]
    servers: Collection[str]
    #: which of the accounts get no login
    verdict: AccessVerdict
    #: the accounts and grants that the server has refused
    account_lacks: list[Lack] = field(default_factory=list)
    #: for each schema, a line that says what was verified
    checks: list[str] = field(default_factory=list)
    #: the columns with values that the backup has rounded
    rounded: list[Lack] = field(default_factory=list)
    #: the created accounts, with their default roles
    made: dict[str, str] = field(default_factory=dict)
    #: Stored programs and views by live schema, for schemas that replace nothing. They are kept in memory,
    #: because no later run completes such a schema.
    definitions: dict[str, dict[str, bytes]] = field(default_factory=dict)
    #: whether to leave out the dump's sandbox command, and its statements that select a schema
    plain: bool = False
    #: by schema and name, how to enable each disabled event that may have been on
    switched_off: dict[tuple[str, str], str] = field(default_factory=dict)


def load(
    context: EngineContext,
    server: Server,
    source: RestoreSource,
    items: Sequence[RestoreItem],
    loading: LoadState,
) -> None:
    """Load the accounts and `items` of a snapshot, then check the loaded tables against the manifest.

    `loading` names the accounts to create, and receives the results. If the client rejects the dump's first
    line (MariaDB's sandbox command), or the dump selects a schema, the load starts again without those lines.
    """
    open_journal(context, server, loading.accounts, loading.verdict.confined)
    try:
        _load_sections(context, server, source, items, loading)
    except (RunFailed, SelectsSchemaError) as error:
        if not isinstance(error, SelectsSchemaError) and not rejects_sandbox(error):
            raise
        remove_loaded(context, server, items)
        loading.plain = True
        _load_sections(context, server, source, items, loading)
    # Foreign keys into other schemas wait in the marker table until the swap is done.
    for item in items:
        if deferred := _deferred_keys(source, item):
            names = item.names
            body = drop_waiting_keys(context, server, names.new, names.live, deferred)
            server.run(
                context, set_mark_sql(names.new, OWN_KEYS, body), what=f"keeping the keys of {names.live}"
            )
    schemas = read_schemas(context, server)
    check_movable(context, server, [schemas[item.names.new] for item in items if not item.names.in_place])
    loading.checks = [_verify_tables(context, server, item, schemas[item.names.new]) for item in items]
    loading.rounded = find_rounded(context, server, source.manifest, [item.names for item in items])
    catalog = catalog_of(source.manifest)
    # a restore test compares its server with the dump, so there the sequences stay as they were dumped
    if catalog.get("galera") and not server.scratch:
        for item in items:
            recorded = catalog.get("next_values", {}).get(item.name, {})
            advance_sequences(context, server, schemas[item.names.new], item.names.live, recorded)
    zone = str(catalog.get("time_zone") or "")
    recompute_generated_columns(context, server, {item.names.new: item.names.live for item in items}, zone)


def remove_loaded(context: EngineContext, server: Server, items: Sequence[RestoreItem]) -> None:
    """Clean up after a failed load: drop the temporary schemas, and unmark live schemas that are empty."""
    schemas = read_schemas(context, server)
    for names in (item.names for item in items):
        if names.fresh and names.live in schemas and schemas[names.live].loading:
            abandon_schema(context, server, schemas[names.live])
        if not names.in_place and names.new in schemas:
            drop_ours(context, server, names.new)


def _load_sections(
    context: EngineContext,
    server: Server,
    source: RestoreSource,
    items: Sequence[RestoreItem],
    loading: LoadState,
) -> None:
    """Read the dump once: create accounts and remote servers, load tables, and save programs and views."""
    by_name = {item.name: item for item in items}
    keys = _section_keys(context, server, items, loading)
    pending_accounts: dict[str, str] = {}
    with _running_loader(context, server, source, items, plain=loading.plain) as loader:
        for section, chunks in source.read(keys):
            context.check_lease()
            if section.kind == "account":
                pending_accounts[section.name] = _join_chunks(chunks).decode()
                continue
            if section.kind == "server":
                server.load(context, [_join_chunks(chunks)], what=f"server {section.name}", short=True)
                continue
            # the accounts precede the schemas in a dump, and are created together
            loading.made |= create_accounts(
                context, server, pending_accounts, locked=loading.verdict.locked, lacks=loading.account_lacks
            )
            pending_accounts = {}
            item = by_name[section.name]
            if section.kind == "tables":
                loader.load_tables(item, section, chunks)
                continue
            texts = loading.definitions.setdefault(item.names.live, {})
            texts[section.kind] = _rewritten(context, item, _join_chunks(chunks), loading)
    if inert := items[0].inert:
        leave_out_programs(inert.boundary, loading.definitions)
    for item in items:
        if item.routine_grants:
            loading.definitions[item.names.live][ROUTINE_GRANTS] = json.dumps(item.routine_grants).encode()
    _store_definitions(context, server, items, loading)


def _section_keys(
    context: EngineContext, server: Server, items: Sequence[RestoreItem], loading: LoadState
) -> list[str]:
    """Return the dump's sections to read: for `items`, and for the missing accounts and remote servers."""
    keys = [f"tables:{item.name}" for item in items]
    for item in items:
        if not item.table:
            keys += [f"{kind}:{item.name}" for kind in ("programs", "views")]
    keys += [f"account:{name}" for name in loading.accounts if name not in loading.made]
    keys += [f"server:{name}" for name in missing_servers(context, server, loading.servers)]
    return keys


def _store_definitions(
    context: EngineContext, server: Server, items: Sequence[RestoreItem], loading: LoadState
) -> None:
    """Move the programs and views of each schema to be swapped from memory into its marker table.

    A later run can then finish an interrupted swap.
    """
    statements = []
    for item in items:
        if not (item.names.fresh or item.table):
            definitions = loading.definitions.pop(item.names.live)
            statements += [set_mark_sql(item.names.new, part, body) for part, body in definitions.items()]
    if statements:
        context.check_lease()
        server.run(context, *statements, what="keeping the programs and views")


@dataclass(slots=True)
class _Loader:
    """Hands the tables of one schema after another to the workers, which load them in parallel pieces.

    `spans` says where the dump of each schema is cut.
    """

    context: EngineContext
    server: Server
    source: RestoreSource
    workers: Workers
    spans: Mapping[str, Sequence[Span]]
    #: whether to leave out the dump's sandbox command, and its statements that select a schema
    plain: bool
    #: the schemas that this load has set up; a stopped load kills sessions only in these
    created: set[str]
    #: the schemas that the server had before
    existing: Collection[str]
    #: small schemas share a session up to so many bytes, because starting one takes longer than their rows
    batch_bytes: int
    waiting: list[tuple[RestoreItem, bytes]] = field(default_factory=list)
    #: the size of the `waiting` schemas in the snapshot, without their write barriers
    waiting_bytes: int = 0
    begun: list[SchemaLoader] = field(default_factory=list)
    #: the last schema that is loaded while no other is
    last_exclusive: SchemaLoader | None = None

    def load_tables(self, item: RestoreItem, section: Section, chunks: SectionBytes) -> None:
        """Create a schema and start loading its tables. Small schemas are batched until `flush`.

        A schema that may depend on other schemas is loaded while no other is. A dump with `spans` (large
        tables) is cut into pieces; any other goes through one session.
        """
        exclusive = not stands_alone(self.source.manifest, item.name, item.entry)
        adapters = _adapters(self.server, self.source, item, plain=self.plain)
        adapt = partial(_apply_adapters, adapters)
        spans = self.spans[item.name]
        is_small = section.length <= self.batch_bytes and not exclusive and not spans
        if not is_small or self.waiting_bytes + section.length > self.batch_bytes:
            self.flush()
        if is_small:
            data = _join_chunks(adapt(checked_head(chunks, strip=self.plain)))
            self.waiting.append((item, data))
            self.waiting_bytes += section.length
            return
        pieces = self._begin([item], adapt, exclusive=exclusive)
        if spans:
            referenced = item.entry.get("referenced")
            pieces.cut(chunks, item.entry["head"], spans, length=section.length, referenced=referenced)
        elif self.server.algorithm == section.algorithm and not adapters:
            # the bytes are sent unchanged, so the manifest has their digest already
            pieces.whole(checked_head(chunks.fed(), strip=False), known=section.fed_digest)
        else:
            pieces.whole(checked_head(chunks, strip=self.plain), known="")

    def flush(self) -> None:
        """Start loading the small schemas that are waiting, together in one session."""
        waiting, self.waiting = self.waiting, []
        self.waiting_bytes = 0
        if waiting:
            # The waiting data is adapted already, so `iter` serves as a filter that changes nothing.
            pieces = self._begin([item for item, _ in waiting], iter, exclusive=False)
            pieces.together([(item.names.live, item.names.new, data) for item, data in waiting])

    def name_rejected(self, items: Sequence[RestoreItem]) -> None:
        """After a failure: raise an error that names the rejected index or constraint, if there is one."""
        by_schema = {item.names.new: item for item in items}
        for pieces in self.begun:
            for schema, rejection in pieces.rejected.items():
                if rejection is not None:
                    _require_only_dumped_rows(self.server, by_schema[schema], rejection)
                    with contextlib.closing(self._read_again(by_schema[schema])) as chunks:
                        self._salvage(items).name_object(schema, chunks, rejection)

    def reload_rejected(self, items: Sequence[RestoreItem]) -> None:
        """Load the schemas with a rejected object again, without such objects."""
        by_schema = {item.names.new: item for item in items}
        salvage = self._salvage(items)
        for pieces in self.begun:
            for schema, rejection in pieces.rejected.items():
                item = by_schema[schema]
                _require_only_dumped_rows(self.server, item, rejection)
                _require_closed(self.server, item)
                text = f"an object was rejected, so {item.names.live} is loaded again, table by table"
                self.context.reporter.emit(StepDone("restore", text))
                salvage.reload(schema, partial(self._read_again, item), rejection)
        salvage.add_foreign_keys()

    def _salvage(self, items: Sequence[RestoreItem]) -> Salvage:
        """Return the helper that finds and skips rejected objects in the loaded schemas of `items`."""
        live_names = {item.names.new: item.names.live for item in items}
        out_of_order = {pieces.schema: pieces.out_of_order for pieces in self.begun}
        return Salvage(self.context, self.server, live_names, out_of_order)

    def _read_again(self, item: RestoreItem) -> Generator[bytes | memoryview]:
        """Read a schema's tables from the snapshot a second time, adapted as for the first load."""
        for _, stored in self.source.read([f"tables:{item.name}"]):
            chunks = checked_head(stored, strip=True)
            adapters = _adapters(self.server, self.source, item, plain=self.plain)
            yield from _apply_adapters(adapters, chunks)

    def _begin(
        self, items: Sequence[RestoreItem], adapt: Callable[[Chunks], Chunks], *, exclusive: bool
    ) -> SchemaLoader:
        """Schedule the creation of the schemas of `items`, and return the `SchemaLoader` that will load them.

        `adapt` edits the dump on its way to the server. An `exclusive` load waits for all earlier loads, and
        all later loads wait for it.
        """
        wait_for = []
        for earlier in self.begun:
            if exclusive or earlier is self.last_exclusive:
                wait_for += earlier.last
        name = some_of([item.names.live for item in items])
        pieces = SchemaLoader(
            self.context, self.server, self.workers, name, items[0].names.new, adapt, wait_for
        )
        self.begun.append(pieces)
        if exclusive:
            self.last_exclusive = pieces
        pieces.then(partial(self._create_schemas, items, name))
        return pieces

    def _create_schemas(self, items: Sequence[RestoreItem], name: str) -> None:
        """Create and mark the schemas that `items` are loaded into. `name` describes them in messages."""
        # A schema that was missing gets CREATE DATABASE, which fails if somebody has created it meanwhile.
        reused = [
            item.names.live for item in items if item.names.in_place and item.names.live in self.existing
        ]
        current = read_schemas(self.context, self.server) if reused else {}
        schemas = {live: current[live] for live in reused if live in current}
        statements = []
        # In-place schemas come last: they run USE, by which replication filters would judge what follows.
        for item in sorted(items, key=lambda item: item.names.in_place):
            statements += _create_sql(self.context, item, schemas)
        self.server.run(self.context, *statements, what=f"creating a schema for {name}")
        self.created.update(item.names.new for item in items)


def _require_only_dumped_rows(server: Server, item: RestoreItem, rejection: Rejection | None) -> None:
    """Raise RunFailed if the server may have rejected the backup's rows because of an application's rows.

    The user would otherwise be told to give up a key of a sound backup.
    """
    if not (rejection and rejection.of_rows and item.barriers and item.barriers.admits_rows):
        return
    schema = item.names.live
    raise RunFailed(
        f"an application may have written to {schema} during the load, because {server.user} can neither"
        f" create triggers nor lock out writers there: {rejection.reason}",
        hint=f"stop the application, or {_how_to_allow_triggers(server, schema)}; then restore again",
        code="restore.failed",
    )


def _how_to_allow_triggers(server: Server, schema: str) -> str:
    return (
        f"give {server.user} TRIGGER on {schema}; with a binary log, also SET GLOBAL"
        " log_bin_trust_function_creators = 1 (a managed service has a parameter for it)"
    )


def _require_closed(server: Server, item: RestoreItem) -> None:
    """Raise RunFailed if an application could have written to a schema that has to be loaded again.

    The second load drops the tables of the first, and would lose those writes.
    """
    # No barriers are planned where no application writes: under a temporary name, or in a scratch server.
    if item.barriers is None or item.barriers.closes_schema:
        return
    schema = item.names.live
    raise RunFailed(
        f"to skip an object, {schema} has to be loaded again, which would discard an application's rows:"
        f" {server.user} cannot create the triggers that keep writes out",
        hint=f"{_how_to_allow_triggers(server, schema)}; then restore again",
        code="restore.failed",
    )


@contextlib.contextmanager
def _running_loader(
    context: EngineContext,
    server: Server,
    source: RestoreSource,
    items: Sequence[RestoreItem],
    *,
    plain: bool,
) -> Iterator[_Loader]:
    """Yield a loader with running workers, and wait at the end of the block until all tables are loaded.

    If the server rejects an object, the error names it; if skipping is allowed, its schema is loaded again.
    With `plain`, the dump loses its sandbox command and the statements that select a schema.
    """
    loader = _build_loader(context, server, source, items, plain=plain)
    try:
        with loader.workers:
            yield loader
            loader.flush()
    except RunFailed as error:
        if rejection_in(error) and not server.omissions.allowed:
            loader.name_rejected(items)
        raise
    loader.reload_rejected(items)


def _build_loader(
    context: EngineContext,
    server: Server,
    source: RestoreSource,
    items: Sequence[RestoreItem],
    *,
    plain: bool,
) -> _Loader:
    """Return a loader with as many workers as the server has capacity for, if the work can be divided.

    It can if there are several schemas, or `spans` (large tables). With `plain`, the dump loses its sandbox
    command and the statements that select a schema.
    """
    is_divisible = len(items) > 1 or any(item.entry.get("spans") and not item.table for item in items)
    room = (
        read_load_capacity(context, server)
        if is_divisible and context.tuning.parallel != 1
        else LoadCapacity()
    )
    spans = _choose_spans(server, source.manifest, items, room)
    keys = {f"tables:{item.name}" for item in items}
    size = sum(section.length for section in source.manifest.sections if section.key in keys)
    work = size + sum(index_work(span) for span in chain.from_iterable(spans.values()))
    batch_bytes = min(short_upload_limit(room.sessions), size // room.sessions) if len(items) > 1 else 0
    existing = read_schemas(context, server)
    created: set[str] = set()
    stop = partial(end_statements, context, server, created)
    workers = Workers(context, room.sessions, stop=stop, work=work, about=size)
    return _Loader(
        context,
        server,
        source,
        workers,
        spans,
        plain=plain,
        created=created,
        existing=existing,
        batch_bytes=batch_bytes,
    )


def _choose_spans(
    server: Server, manifest: Manifest, items: Sequence[RestoreItem], room: LoadCapacity
) -> dict[str, list[Span]]:
    """Return, by schema, the large tables whose rows are loaded in parallel or before their indexes.

    A span locates such a table in the dump; with ``indexes=0``, the table has its indexes from the start.
    Indexes are built after the rows only while there is disk space to sort them, and not in a schema with
    foreign keys to or from other schemas. In Galera they never are, because the whole cluster accepts no
    write while an index is built. A schema that only locks can guard from an application has no spans.
    """
    chosen: dict[str, list[Span]] = {}
    space = None if server.galera else room.sort_space
    for item in items:
        chosen[item.name] = []
        is_open = item.barriers and item.barriers.every_table and not item.barriers.closes_schema
        if item.table or is_open:
            continue
        for numbers in item.entry.get("spans", ()):
            span = Span(*numbers)
            needed = span.size * _SORT_SPACE_FACTOR
            if span.indexes and space is not None and needed <= space and not is_linked(manifest, item.name):
                chosen[item.name].append(span)
                space -= needed
            elif room.sessions > 1:
                chosen[item.name].append(replace(span, indexes=0))
    return chosen


def _join_chunks(chunks: Chunks) -> bytes:
    return b"".join(bytes(chunk) for chunk in chunks)


def _rewritten(context: EngineContext, item: RestoreItem, text: bytes, loading: LoadState) -> bytes:
    """Apply the item's rewrite, if any, to dumped programs or views.

    Record the events that end up disabled.
    """
    if item.rewrite is None:
        return text
    live = item.names.live
    result = item.rewrite.apply(text)
    for name, definer in result.events.items():
        loading.switched_off[live, name] = how_to_enable(live, name, definer)
    if result.events and not item.rewrite.switch_off:
        events = ", ".join(result.events)
        warning = f"events of {live} stay off, because it is unknown whether they were enabled: {events}"
        context.reporter.emit(Warned("restore.events", f"{warning}; enable those that should run"))
    return result.text


def _create_sql(context: EngineContext, item: RestoreItem, schemas: Mapping[str, Schema]) -> list[str]:
    """Return the statements that create and mark the schema to load `item` into, with its dumped options."""
    names = item.names
    entry = item.entry
    comment = str(entry.get("comment") or "")
    encrypted = entry.get("encrypted")
    options = schema_options_sql(
        Schema(names.new, entry["charset"], entry["collation"], comment=comment, encrypted=encrypted)
    )
    if names.in_place:
        return marked_sql(context, schemas, names.live, options)
    create = f"CREATE DATABASE {identifier(names.new)} {options}"
    return [create, create_marker_sql(names.new), *origin_sql(context, names.new, names.live)]


def _deferred_keys(source: RestoreSource, item: RestoreItem) -> list[CrossSchemaKey]:
    """Return the item's foreign keys into other schemas, which are added only after the swap.

    Until then they would block changes to live rows. The list is empty if no schema is swapped: for a missing
    or empty schema, and for a single table.
    """
    return [] if item.names.fresh or item.table else crossings_of(source.manifest, item.name)


def _adapters(
    server: Server, source: RestoreSource, item: RestoreItem, *, plain: bool
) -> list[Callable[[Chunks], Chunks]]:
    """Return the filters that change an item's dump on its way to the server, in the order to apply them.

    `plain` removes the dump's first line, MariaDB's sandbox command, which some clients reject.
    """
    steps: list[Callable[[Chunks], Chunks]] = [strip_first_sandbox] if plain else []
    if not has_exact_floats(source.manifest):  # made by 0.2.3 or earlier
        steps.append(with_invalid_dates)
    if item.belongings:
        steps.append(partial(item.belongings.find_incoming, table=(item.name, item.table)))
    if item.table:
        steps.append(partial(only_table, table=item.table, sequences=item.entry.get("sequences", ())))
    steps += _table_editors(server, item)
    if deferred := _deferred_keys(source, item):
        steps.append(partial(redirect_keys, targets={key.target for key in deferred}))
    if server.galera:
        steps.append(with_autocommit)
    if server.omissions.allowed and server.flavour is Flavour.MYSQL:
        # through its change buffer, MySQL may admit a duplicate into a unique index
        steps.append(with_unique_checks)
    dumped_release = release(source.manifest.server_version)
    if item.entry.get("versioned") and needs_new_row_end(dumped_release, server.release):
        steps.append(with_new_row_end)
    if item.barriers:
        steps.append(item.barriers.added_to)
    if server.flavour is Flavour.MYSQL:
        steps.append(partial(with_exact_json, server))
    return steps


def _apply_adapters(adapters: Sequence[Callable[[Chunks], Chunks]], chunks: Chunks) -> Chunks:
    """Pass a dump through each of the filters in turn."""
    for adapt in adapters:
        chunks = adapt(chunks)
    return chunks


def _table_editors(server: Server, item: RestoreItem) -> Iterator[Callable[[Chunks], Chunks]]:
    """Yield the filters that leave out tables of `item`, or edit each CREATE TABLE.

    A copy loses its ties to the outside. A dropped table loses its foreign keys until it is live. Any other
    single table is detached from other tables for good.
    """
    if item.inert:
        if item.inert.left_out:
            yield partial(without_tables, tables=item.inert.left_out)
        yield partial(with_definitions, change=item.inert.edit)
    if item.belongings:
        yield partial(with_definitions, change=item.belongings.take_from)
    elif item.table:
        detach = partial(detached_definition, checks_named=server.flavour is Flavour.MARIADB)
        yield partial(with_definitions, change=detach)


def _verify_tables(context: EngineContext, server: Server, item: RestoreItem, loaded: Schema) -> str:
    """Raise Unproven unless `loaded` has exactly the snapshot's tables. Report and return a summary."""
    actual = sorted(loaded.content)
    expected = sorted(local_names(server, item.entry["tables"]))
    if actual != expected:
        differ = ", ".join(sorted(set(actual) ^ set(expected)))
        raise Unproven(f"the tables of {item.names.live} differ from the snapshot: {differ}")
    _report_other_engines(context, server, item, loaded)
    text = ChecksumMatch(f"{item.names.live}: {counted(len(actual), 'table')}, digest verified on the server")
    context.reporter.emit(StepDone("restore", text, routine=True))
    return text


def _report_other_engines(context: EngineContext, server: Server, item: RestoreItem, loaded: Schema) -> None:
    """Report the loaded tables to which the server has given its default storage engine."""
    tables = item.entry["tables"]
    live = item.names.live
    converted = []
    for name, engine in zip(local_names(server, tables), tables.values(), strict=True):
        if loaded.tables[name] == engine:
            continue
        if str(engine).upper() in _REPLACED_BY_POLICY or item.replaces_rows:
            converted.append(f"{name} ({engine}, now {loaded.tables[name]})")
            continue
        reason = f"the server lacks {engine}, and has used {loaded.tables[name]}"
        remedy = "install that engine, and restore again"
        report_lack(
            context, server, Lack(LackKind.OBJECT, f"the storage engine of {live}.{name}", reason, remedy)
        )
    if converted:
        text = f"the server has given tables of {live} another storage engine: {', '.join(converted)}"
        context.reporter.emit(Warned("restore.engine", text))

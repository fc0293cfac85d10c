"""Loads accounts and schemas of a snapshot into a server, reading the stored file once."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Collection, Generator, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial, reduce

from hasteward import (
    EngineContext,
    Manifest,
    RestoreSource,
    RunFailed,
    Section,
    SectionBytes,
    StepDone,
    Unproven,
    Warned,
    Workers,
    some_of,
)
from hasteward_sql.formatting import counted
from hasteward_sql.mysql.accounts import make_accounts, open_journal
from hasteward_sql.mysql.barriers import WriteBarriers
from hasteward_sql.mysql.catalog import Crossing, Schema, read_schemas
from hasteward_sql.mysql.client import Flavour, Server, release
from hasteward_sql.mysql.compatibility import (
    needs_new_row_end,
    rejects_sandbox,
    strip_first_sandbox,
    with_autocommit,
    with_new_row_end,
    with_unique_checks,
)
from hasteward_sql.mysql.dropped import Belongings
from hasteward_sql.mysql.events import how_to_enable
from hasteward_sql.mysql.foreign import missing_servers
from hasteward_sql.mysql.fresh import give_up, is_linked, marked_sql, stands_alone
from hasteward_sql.mysql.gates import check_movable, local_names
from hasteward_sql.mysql.keys import OWN, crossings_of, drop_waiting_keys, redirect_keys
from hasteward_sql.mysql.leftovers import drop_ours
from hasteward_sql.mysql.manifest import SchemaEntry, catalog_of
from hasteward_sql.mysql.parts import detached, in_schema, only_table, with_definitions
from hasteward_sql.mysql.pieces import Pieces, index_work, short_bytes
from hasteward_sql.mysql.preamble import SelectsSchemaError, checked_head
from hasteward_sql.mysql.quoting import identifier
from hasteward_sql.mysql.recompute import recompute
from hasteward_sql.mysql.rejections import rejection_in
from hasteward_sql.mysql.rewrite import Rewrite
from hasteward_sql.mysql.room import Room, end_statements, read_room
from hasteward_sql.mysql.salvage import Salvage
from hasteward_sql.mysql.scanner import Chunks
from hasteward_sql.mysql.sections import schema_options_sql
from hasteward_sql.mysql.sequences import advance
from hasteward_sql.mysql.spans import Span
from hasteward_sql.mysql.state import mark, mark_table, origin_sql
from hasteward_sql.mysql.swap import Names

#: bytes of the files in which indexes are sorted, for each byte of rows in the dump
_SORTED = 3


@dataclass(frozen=True, slots=True)
class Item:
    """One schema to restore, or only its `table`: `name` in the snapshot, `entry` its part of the manifest's
    catalog. `rewrite` changes its programs and views.
    """

    name: str
    names: Names
    entry: SchemaEntry
    live: Schema
    rewrite: Rewrite | None = None
    table: str = ""
    #: set if the table comes back under its own name
    belongings: Belongings | None = None
    barriers: WriteBarriers | None = None
    #: whether the table exists, and gets the loaded rows
    replaces_rows: bool = False


@dataclass(slots=True)
class Loading:
    """Progress of the load: messages, and the created accounts with their default roles.

    `definitions` holds stored programs and views by live schema, for schemas that replace nothing;
    they are kept in memory because no later run completes such a schema. `plain` is set when the client
    rejects the first line of the dump (the sandbox command) or the dump selects its schema; such lines are
    then left out. `switched_off` has a line for each event that may have been on.
    """

    #: the accounts and the remote servers to create
    accounts: Collection[str]
    servers: Collection[str]
    checks: list[str] = field(default_factory=list)
    made: dict[str, str] = field(default_factory=dict)
    definitions: dict[str, dict[str, bytes]] = field(default_factory=dict)
    plain: bool = False
    switched_off: dict[tuple[str, str], str] = field(default_factory=dict)


def load(
    context: EngineContext, server: Server, source: RestoreSource, items: Sequence[Item], loading: Loading
) -> None:
    """Load everything, then compare the tables with the manifest."""
    open_journal(context, server, loading.accounts)
    try:
        _read(context, server, source, items, loading)
    except (RunFailed, SelectsSchemaError) as error:
        if not isinstance(error, SelectsSchemaError) and not rejects_sandbox(error):
            raise
        remove_loaded(context, server, items)
        loading.plain = True
        _read(context, server, source, items, loading)
    for item in items:
        if leaving := _leaving(source, item):
            names = item.names
            body = drop_waiting_keys(context, server, names.new, names.live, leaving)
            server.run(context, mark(names.new, OWN, body), what=f"keeping the keys of {names.live}")
    found = read_schemas(context, server)
    check_movable(context, server, [found[item.names.new] for item in items if not item.names.in_place])
    loading.checks = [_compare(context, server, item, found[item.names.new]) for item in items]
    catalog = catalog_of(source.manifest)
    # a drill compares its server with the dump
    for item in items if catalog.get("galera") and not server.scratch else ():
        recorded = catalog.get("next_values", {}).get(item.name, {})
        advance(context, server, found[item.names.new], item.names.live, recorded)
    zone = str(catalog.get("time_zone") or "")
    recompute(context, server, [item.names.new for item in items], zone)


def remove_loaded(context: EngineContext, server: Server, items: Sequence[Item]) -> None:
    """Remove what this run has loaded under names of ours."""
    found = read_schemas(context, server)
    for names in (item.names for item in items):
        if names.fresh and names.live in found and found[names.live].loading:
            give_up(context, server, found[names.live])
        if not names.in_place and names.new in found:
            drop_ours(context, server, names.new)


def _read(
    context: EngineContext, server: Server, source: RestoreSource, items: Sequence[Item], loading: Loading
) -> None:
    by_name = {item.name: item for item in items}
    whole = [item.name for item in items if not item.table]
    keys = [f"tables:{name}" for name in by_name]
    keys += [f"{kind}:{name}" for name in whole for kind in ("programs", "views")]
    keys += [f"account:{name}" for name in loading.accounts if name not in loading.made]
    keys += [f"server:{name}" for name in missing_servers(context, server, loading.servers)]
    creates: dict[str, str] = {}
    with _loader(context, server, source, items, plain=loading.plain) as loader:
        for section, chunks in source.read(keys):
            context.check_lease()
            if section.kind == "account":
                creates[section.name] = _text(chunks).decode()
                continue
            if section.kind == "server":
                server.load(context, [_text(chunks)], what=f"server {section.name}", short=True)
                continue
            loading.made |= make_accounts(context, server, creates)
            creates = {}
            item = by_name[section.name]
            if section.kind == "tables":
                loader.tables(item, section, chunks)
                continue
            texts = loading.definitions.setdefault(item.names.live, {})
            texts[section.kind] = _rewritten(context, item, _text(chunks), loading)
    if rows := [
        mark(item.names.new, part, body)
        for item in items
        if not (item.names.fresh or item.table)
        for part, body in loading.definitions.pop(item.names.live).items()
    ]:
        context.check_lease()
        server.run(context, *rows, what="keeping the programs and views")


@dataclass(slots=True)
class _Loader:
    """Starts the pieces of one schema after the other. `spans` are those to use, by schema."""

    context: EngineContext
    server: Server
    source: RestoreSource
    workers: Workers
    spans: Mapping[str, Sequence[Span]]
    plain: bool
    #: only in these schemas may sessions be ended
    created: set[str]
    #: the schemas that the server had before
    there: Collection[str]
    #: small schemas share a session up to so many bytes, because starting one takes longer than their rows
    shared: int
    waiting: list[tuple[Item, bytes]] = field(default_factory=list)
    begun: list[Pieces] = field(default_factory=list)
    #: the last schema that is loaded while no other is
    alone: Pieces | None = None

    def tables(self, item: Item, section: Section, chunks: SectionBytes) -> None:
        """Create the schema, and load its tables and rows. A small one may wait for `flush`."""
        server, alone = self.server, not stands_alone(self.source.manifest, item.name, item.entry)
        steps = _adapters(server, self.source, item, plain=self.plain)
        adapt = partial(reduce, lambda given, step: step(given), steps)
        small = section.length <= self.shared and not (alone or self.spans[item.name])
        if not small or section.length + sum(len(data) for _, data in self.waiting) > self.shared:
            self.flush()
        if small:
            self.waiting.append((item, _text(adapt(checked_head(chunks, mend=self.plain)))))
            return
        pieces = self._begin([item], adapt, alone=alone)
        if spans := self.spans[item.name]:
            pieces.cut(chunks, item.entry["head"], spans, length=section.length)
        elif server.algorithm == section.algorithm and not steps:
            pieces.whole(checked_head(chunks.fed(), mend=False), known=section.fed_digest)
        else:
            pieces.whole(checked_head(chunks, mend=self.plain), known="")

    def flush(self) -> None:
        """Start the small schemas that wait."""
        waiting, self.waiting = self.waiting, []
        if waiting:
            pieces = self._begin([item for item, _ in waiting], iter, alone=False)
            pieces.together([(item.names.live, item.names.new, data) for item, data in waiting])

    def name_rejected(self, items: Sequence[Item]) -> None:
        """After a failure: raise an error that names the rejected index or constraint, if there is one."""
        by_schema = {item.names.new: item for item in items}
        for pieces in self.begun:
            for schema, rejection in pieces.rejected.items():
                if rejection is not None:
                    with contextlib.closing(self._read_again(by_schema[schema])) as chunks:
                        self._salvage(items).name_object(schema, chunks, rejection)

    def reload_rejected(self, items: Sequence[Item]) -> None:
        """Load the schemas with a rejected object again, without such objects."""
        by_schema, salvage = {item.names.new: item for item in items}, self._salvage(items)
        for pieces in self.begun:
            for schema, rejection in pieces.rejected.items():
                item = by_schema[schema]
                _require_closed(self.server, item)
                text = f"an object was rejected, so {item.names.live} is loaded again, table by table"
                self.context.reporter.emit(StepDone("restore", text))
                salvage.reload(schema, partial(self._read_again, item), rejection)
        salvage.add_foreign_keys()

    def _salvage(self, items: Sequence[Item]) -> Salvage:
        return Salvage(self.context, self.server, {item.names.new: item.names.live for item in items})

    def _read_again(self, item: Item) -> Generator[bytes | memoryview]:
        for _, stored in self.source.read([f"tables:{item.name}"]):
            chunks: Chunks = checked_head(stored, mend=True)
            for adapt in _adapters(self.server, self.source, item, plain=self.plain):
                chunks = adapt(chunks)
            yield from chunks

    def _begin(self, items: Sequence[Item], adapt: Callable[[Chunks], Chunks], *, alone: bool) -> Pieces:
        before = self.begun if alone else [self.alone] if self.alone else []
        after = [piece for one in before for piece in one.last]
        name = some_of([item.names.live for item in items])
        pieces = Pieces(self.context, self.server, self.workers, name, items[0].names.new, adapt, after)
        self.begun.append(pieces)
        self.alone = pieces if alone else self.alone
        pieces.then(partial(self._create, items, name))
        return pieces

    def _create(self, items: Sequence[Item], name: str) -> None:
        context, server = self.context, self.server
        # one that was not there is created, which fails if somebody has done that since
        empty = [item.names.live for item in items if item.names.in_place and item.names.live in self.there]
        found = read_schemas(context, server) if empty else {}
        schemas = {live: found[live] for live in empty if live in found}
        # these select their schema, by which filters of replication would judge what follows
        in_order = sorted(items, key=lambda item: item.names.in_place)
        statements = [sql for item in in_order for sql in _create_sql(context, item, schemas)]
        server.run(context, *statements, what=f"creating a schema for {name}")
        self.created.update(item.names.new for item in items)


def _require_closed(server: Server, item: Item) -> None:
    """A second load drops the tables of the first, so no application may have been able to write to them."""
    if item.barriers is None or item.barriers.closes_schema:
        return
    schema = item.names.live
    raise RunFailed(
        f"to skip an object, {schema} has to be loaded again, which would discard an application's rows:"
        f" {server.user} cannot create the triggers that keep writes out",
        hint=f"give {server.user} TRIGGER on {schema}; with a binary log, also SET GLOBAL"
        " log_bin_trust_function_creators = 1 (a managed service has a parameter for it); then restore again",
        code="restore.failed",
    )


@contextlib.contextmanager
def _loader(
    context: EngineContext, server: Server, source: RestoreSource, items: Sequence[Item], *, plain: bool
) -> Iterator[_Loader]:
    """At the end of the block, all pieces have ended well."""
    worth = len(items) > 1 or any(item.entry.get("spans") and not item.table for item in items)
    room = read_room(context, server) if worth and context.tuning.parallel != 1 else Room()
    spans = _spans(server, source.manifest, items, room)
    keys = {f"tables:{item.name}" for item in items}
    size = sum(one.length for one in source.manifest.sections if one.key in keys)
    work = size + sum(index_work(span) for each in spans.values() for span in each)
    shared = min(short_bytes(room.sessions), size // room.sessions) if len(items) > 1 else 0
    there = read_schemas(context, server)
    created: set[str] = set()
    stop = partial(end_statements, context, server, created)
    workers = Workers(context, room.sessions, stop=stop, work=work, about=size)
    loader = _Loader(context, server, source, workers, spans, plain, created, there, shared)
    try:
        with workers:
            yield loader
            loader.flush()
    except RunFailed as error:
        if rejection_in(error) and not server.omissions.allowed:
            loader.name_rejected(items)
        raise
    loader.reload_rejected(items)


def _spans(server: Server, manifest: Manifest, items: Sequence[Item], room: Room) -> dict[str, list[Span]]:
    """The spans that are worth cutting, with the indexes that are built after the rows.

    In Galera none are: the whole cluster would take no write for as long as one is built.
    """
    found: dict[str, list[Span]] = {}
    space = None if server.galera else room.sort_space
    for item in items:
        found[item.name] = []
        for span in (Span(*numbers) for numbers in (() if item.table else item.entry.get("spans", ()))):
            needed = span.size * _SORTED
            if span.indexes and space is not None and needed <= space and not is_linked(manifest, item.name):
                found[item.name].append(span)
                space -= needed
            elif room.sessions > 1:
                found[item.name].append(replace(span, indexes=0))
    return found


def _text(chunks: Chunks) -> bytes:
    return b"".join(bytes(chunk) for chunk in chunks)


def _rewritten(context: EngineContext, item: Item, text: bytes, loading: Loading) -> bytes:
    if item.rewrite is None:
        return text
    live, done = item.names.live, item.rewrite.apply(text)
    for name, definer in done.events.items():
        loading.switched_off[live, name] = how_to_enable(live, name, definer)
    if done.events and not item.rewrite.switch_off:
        said = f"events of {live} stay off, because nothing tells whether they ran: {', '.join(done.events)}"
        context.reporter.emit(Warned("restore.events", said))
    if done.unsure:
        said = f"these programs of {live} may still use schema {item.name}: {', '.join(done.unsure)}"
        context.reporter.emit(Warned("restore.old_name", said))
    return done.text


def _create_sql(context: EngineContext, item: Item, schemas: Mapping[str, Schema]) -> list[str]:
    names, entry = item.names, item.entry
    comment, encrypted = str(entry.get("comment") or ""), entry.get("encrypted")
    kind = schema_options_sql(
        Schema(names.new, entry["charset"], entry["collation"], comment=comment, encrypted=encrypted)
    )
    if names.in_place:
        return marked_sql(context, schemas, names.live, kind)
    create = f"CREATE DATABASE {identifier(names.new)} {kind}"
    return [create, mark_table(names.new), *origin_sql(context, names.new, names.live)]


def _leaving(source: RestoreSource, item: Item) -> list[Crossing]:
    """Foreign keys into other schemas that are added after the swap."""
    return [] if item.names.fresh or item.table else crossings_of(source.manifest, item.name)


def _adapters(
    server: Server, source: RestoreSource, item: Item, *, plain: bool
) -> list[Callable[[Chunks], Chunks]]:
    """What changes the dump on its way to the server, in this order."""
    steps: list[Callable[[Chunks], Chunks]] = [strip_first_sandbox] if plain else []
    if item.belongings:
        steps.append(partial(item.belongings.find_incoming, table=(item.name, item.table)))
    if item.table:
        steps.append(partial(only_table, table=item.table, sequences=item.entry.get("sequences", ())))
    if change := _change(server, item):
        steps.append(partial(with_definitions, change=change))
    if leaving := _leaving(source, item):
        steps.append(partial(redirect_keys, targets={one.target for one in leaving}))
    if server.galera:
        steps.append(with_autocommit)
    if server.omissions.allowed and server.flavour is Flavour.MYSQL:
        # through its change buffer, MySQL may admit a duplicate into a unique index
        steps.append(with_unique_checks)
    was = release(source.manifest.server_version)
    if item.entry.get("versioned") and needs_new_row_end(was, server.release):
        steps.append(with_new_row_end)
    if item.barriers:
        steps.append(item.barriers.added_to)
    return steps


def _change(server: Server, item: Item) -> Callable[[bytes], bytes] | None:
    """What changes in the definitions of tables that get a new name or a new schema."""
    if item.belongings:
        return item.belongings.take_from
    if item.table:
        return partial(detached, checks_named=server.flavour is Flavour.MARIADB)
    if item.rewrite and item.rewrite.old and server.flavour is Flavour.MARIADB:
        return partial(in_schema, old=item.name, new=item.names.live)
    return None


def _compare(context: EngineContext, server: Server, item: Item, loaded: Schema) -> str:
    have, wanted = sorted(loaded.content), sorted(local_names(server, item.entry["tables"]))
    if have != wanted:
        differ = ", ".join(sorted(set(have) ^ set(wanted)))
        raise Unproven(f"the tables of {item.names.live} differ from the snapshot: {differ}")
    _warn(context, server, item, loaded)
    text = f"{item.names.live}: {counted(len(have), 'table')}, digest verified on the server"
    context.reporter.emit(StepDone("restore", text))
    return text


def _warn(context: EngineContext, server: Server, item: Item, loaded: Schema) -> None:
    """Name the tables that are not as they were. A server replaces an engine that it lacks by its default."""
    tables, live = item.entry["tables"], item.names.live
    engines = zip(local_names(server, tables), tables.values(), strict=True)
    if other := [
        f"{name} ({was}, now {now})" for name, was in engines if (now := loaded.tables[name]) != was
    ]:
        text = f"the server lacks the storage engine of tables of {live}: {', '.join(other)}"
        context.reporter.emit(Warned("restore.engine", text))
    if empty := item.entry.get("without_rows"):
        text = f"the snapshot has no rows of these tables of {live} (ignore-table-data): {', '.join(empty)}"
        context.reporter.emit(Warned("restore.without_rows", text))
    if rounded := item.entry.get("rounded"):
        text = f"the snapshot has six digits of the FLOAT columns of {live}: {', '.join(rounded)}"
        context.reporter.emit(Warned("restore.rounded", text))

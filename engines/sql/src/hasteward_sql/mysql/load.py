"""Loads accounts and schemas of a snapshot into a server, reading the stored file once."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial, reduce
from typing import Any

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
)
from hasteward_sql.mysql.accounts import make_accounts, open_journal
from hasteward_sql.mysql.catalog import Crossing, Schema, read_schemas
from hasteward_sql.mysql.client import Flavour, Server, release
from hasteward_sql.mysql.compatibility import (
    needs_new_row_end,
    rejects_sandbox,
    strip_first_sandbox,
    with_new_row_end,
)
from hasteward_sql.mysql.dump import schema_options_sql
from hasteward_sql.mysql.foreign import missing_servers
from hasteward_sql.mysql.fresh import give_up, is_linked, marked_sql, stands_alone
from hasteward_sql.mysql.gates import check_movable, local_names
from hasteward_sql.mysql.keys import OWN, crossings_of, drop_waiting_keys, redirect_keys
from hasteward_sql.mysql.leftovers import drop_ours
from hasteward_sql.mysql.parts import detached, in_schema, only_table, with_definitions
from hasteward_sql.mysql.pieces import Pieces, index_work
from hasteward_sql.mysql.placeholders import placeholder_sequences
from hasteward_sql.mysql.preamble import SelectsSchemaError, checked_head
from hasteward_sql.mysql.quoting import account, identifier, qualified
from hasteward_sql.mysql.recompute import recompute
from hasteward_sql.mysql.rewrite import Rewrite
from hasteward_sql.mysql.room import Room, end_statements, read_room
from hasteward_sql.mysql.scanner import Chunks
from hasteward_sql.mysql.spans import Span
from hasteward_sql.mysql.state import mark, mark_table, origin_sql
from hasteward_sql.mysql.swap import Names

#: bytes of the files in which indexes are sorted, for each byte of rows in the dump
_SORTED = 3


@dataclass(frozen=True, slots=True)
class Item:
    """One schema to restore, or only its `table`: `name` in the snapshot, `entry` its part of the manifest's
    catalog. A copy has a `rewrite`.
    """

    name: str
    names: Names
    entry: Mapping[str, Any]
    live: Schema
    rewrite: Rewrite | None = None
    table: str = ""


@dataclass(slots=True)
class Loading:
    """Progress of the load: messages, and the created accounts with their default roles.

    `definitions` holds stored programs and views by live schema, for schemas that replace nothing;
    they are kept in memory because no later run completes such a schema. `plain` is set when the client
    rejects the first line of the dump (the sandbox command) or the dump selects its schema; such lines are
    then left out. `switched_off` has a line for each event of a copy, by its name.
    """

    #: the remote servers to create
    servers: Collection[str]
    checks: list[str] = field(default_factory=list)
    made: dict[str, str] = field(default_factory=dict)
    definitions: dict[str, dict[str, bytes]] = field(default_factory=dict)
    plain: bool = False
    switched_off: dict[tuple[str, str], str] = field(default_factory=dict)


def load(
    context: EngineContext,
    server: Server,
    source: RestoreSource,
    items: Sequence[Item],
    *,
    accounts: Collection[str],
    servers: Collection[str],
) -> Loading:
    """Load everything, then compare the tables with the manifest."""
    loading = Loading(servers)
    open_journal(context, server, accounts)
    try:
        _read(context, server, source, items, accounts=accounts, loading=loading)
    except (RunFailed, SelectsSchemaError) as error:
        if not isinstance(error, SelectsSchemaError) and not rejects_sandbox(error):
            raise
        remove_loaded(context, server, items)
        loading.plain = True
        _read(context, server, source, items, accounts=accounts, loading=loading)
    for item in items:
        if leaving := _leaving(source, item):
            names = item.names
            body = drop_waiting_keys(context, server, names.new, names.live, leaving)
            server.run(context, mark(names.new, OWN, body), what=f"keeping the keys of {names.live}")
    found = read_schemas(context, server)
    check_movable(context, server, [found[item.names.new] for item in items if not item.names.in_place])
    loading.checks = [_compare(context, server, item, found[item.names.new]) for item in items]
    zone = str(source.manifest.catalog.get("time_zone") or "")
    recompute(context, server, [item.names.new for item in items], zone)
    return loading


def remove_loaded(context: EngineContext, server: Server, items: Sequence[Item]) -> None:
    """Remove what this run has loaded under names of ours."""
    found = read_schemas(context, server)
    for names in (item.names for item in items):
        if names.fresh and names.live in found and found[names.live].loading:
            give_up(context, server, found[names.live])
        if not names.in_place and names.new in found:
            drop_ours(context, server, names.new)


def _read(
    context: EngineContext,
    server: Server,
    source: RestoreSource,
    items: Sequence[Item],
    *,
    accounts: Collection[str],
    loading: Loading,
) -> None:
    by_name = {item.name: item for item in items}
    whole = [item.name for item in items if not item.table]
    keys = [f"tables:{name}" for name in by_name]
    keys += [f"{kind}:{name}" for name in whole for kind in ("programs", "views")]
    keys += [f"account:{name}" for name in accounts if name not in loading.made]
    keys += [f"server:{name}" for name in missing_servers(context, server, loading.servers)]
    creates: dict[str, str] = {}
    there = read_schemas(context, server)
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
                loader.tables(item, section, chunks, there=item.names.live in there)
                continue
            texts = loading.definitions.setdefault(item.names.live, {})
            texts[section.kind] = _rewritten(context, item, _text(chunks), loading)
            if section.kind == "views" and not item.names.fresh:
                rows = [mark(item.names.new, part, body) for part, body in texts.items()]
                what = f"keeping the programs and views of {item.names.live}"
                loader.begun[-1].then(partial(server.run, context, *rows, what=what))
                del loading.definitions[item.names.live]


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
    begun: list[Pieces] = field(default_factory=list)
    #: the last schema that is loaded while no other is
    alone: Pieces | None = None

    def tables(self, item: Item, section: Section, chunks: SectionBytes, *, there: bool) -> None:
        """Create the schema, and load its tables and rows."""
        context, server, manifest = self.context, self.server, self.source.manifest
        alone = not stands_alone(manifest, item.name, item.entry)
        before = self.begun if alone else [self.alone] if self.alone else []
        steps = _adapters(server, self.source, item, plain=self.plain)
        adapt = partial(reduce, lambda given, step: step(given), steps)
        after = [piece for one in before for piece in one.last]
        pieces = Pieces(context, server, self.workers, item.names.live, item.names.new, adapt, after)
        self.begun.append(pieces)
        self.alone = pieces if alone else self.alone
        pieces.then(partial(self._create, item, there=there))
        if spans := self.spans[item.name]:
            pieces.cut(chunks, item.entry["head"], spans)
        elif server.algorithm == section.algorithm and not steps:
            pieces.whole(checked_head(chunks.fed(), mend=False), known=section.fed_digest)
        else:
            pieces.whole(checked_head(chunks, mend=self.plain), known="")

    def _create(self, item: Item, *, there: bool) -> None:
        _create_schema(self.context, self.server, item, there=there)
        self.created.add(item.names.new)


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
    created: set[str] = set()
    stop = partial(end_statements, context, server, created)
    with contextlib.ExitStack() as stack:
        for item in items:
            live = None if item.names.fresh else item.live
            stack.enter_context(placeholder_sequences(context, server, live, item.entry))
        with Workers(context, room.sessions, stop=stop, work=work, about=size) as workers:
            yield _Loader(context, server, source, workers, spans, plain, created)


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


def _text(chunks: SectionBytes) -> bytes:
    return b"".join(bytes(chunk) for chunk in chunks)


def _rewritten(context: EngineContext, item: Item, text: bytes, loading: Loading) -> bytes:
    if item.rewrite is None:
        return text
    live, done = item.names.live, item.rewrite.apply(text)
    for name, definer in done.events.items():
        # without a definer, whoever alters an event becomes its definer
        owner = f"DEFINER={account(*definer)} " if definer else ""
        statement = f"ALTER {owner}EVENT {qualified(live, name)} ENABLE"
        loading.switched_off[live, name] = f"event {live}.{name}: {statement}"
    if done.unsure:
        said = f"these programs of {live} may still use schema {item.name}: {', '.join(done.unsure)}"
        context.reporter.emit(Warned("restore.old_name", said))
    return done.text


def _create_schema(context: EngineContext, server: Server, item: Item, *, there: bool) -> None:
    names, entry = item.names, item.entry
    comment, encrypted = str(entry.get("comment") or ""), entry.get("encrypted")
    kind = schema_options_sql(
        Schema(names.new, entry["charset"], entry["collation"], comment=comment, encrypted=encrypted)
    )
    if names.in_place:
        # one that was not `there` is created, which fails if somebody has done that since
        schemas = read_schemas(context, server, names.live) if there else {}
        server.run(context, *marked_sql(context, schemas, names.live, kind), what=f"creating {names.live}")
        return
    server.run(
        context,
        f"CREATE DATABASE {identifier(names.new)} {kind}",
        mark_table(names.new),
        *origin_sql(context, names.new, names.live),
        what=f"creating a schema for {names.live}",
    )


def _leaving(source: RestoreSource, item: Item) -> list[Crossing]:
    """Foreign keys into other schemas that are added after the swap."""
    return [] if item.names.fresh or item.table else crossings_of(source.manifest, item.name)


def _adapters(
    server: Server, source: RestoreSource, item: Item, *, plain: bool
) -> list[Callable[[Chunks], Chunks]]:
    """What changes the dump on its way to the server, in this order."""
    steps: list[Callable[[Chunks], Chunks]] = [strip_first_sandbox] if plain else []
    if item.table:
        steps.append(partial(only_table, table=item.table))
    if change := _change(server, item):
        steps.append(partial(with_definitions, change=change))
    if leaving := _leaving(source, item):
        steps.append(partial(redirect_keys, targets={one.target for one in leaving}))
    was = release(source.manifest.server_version)
    if item.entry.get("versioned") and needs_new_row_end(was, server.release):
        steps.append(with_new_row_end)
    return steps


def _change(server: Server, item: Item) -> Callable[[bytes], bytes] | None:
    """What changes in the definitions of tables that get a new name or a new schema."""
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
    text = f"{item.names.live}: {len(have)} tables, digest verified on the server"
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

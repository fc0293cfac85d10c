"""Loads accounts and schemas of a snapshot into a server, reading the stored file once."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from hasteward import (
    EngineContext,
    RestoreSource,
    RunFailed,
    Section,
    SectionBytes,
    StepDone,
    Unproven,
    Warned,
)
from hasteward_sql.mysql.accounts import make_accounts, open_journal
from hasteward_sql.mysql.catalog import Schema, read_marks, read_schemas
from hasteward_sql.mysql.client import Flavour, Server, release
from hasteward_sql.mysql.compatibility import (
    needs_new_row_end,
    rejects_sandbox,
    strip_first_sandbox,
    with_new_row_end,
)
from hasteward_sql.mysql.dump import schema_options_sql
from hasteward_sql.mysql.foreign import missing_servers
from hasteward_sql.mysql.fresh import create_marked, remove_sql
from hasteward_sql.mysql.gates import check_movable, local_names
from hasteward_sql.mysql.keys import OWN, crossings_of, drop_waiting_keys, redirect_keys
from hasteward_sql.mysql.parts import detached, in_schema, only_table, with_definitions
from hasteward_sql.mysql.placeholders import placeholder_sequences
from hasteward_sql.mysql.preamble import SelectsSchemaError, checked_head
from hasteward_sql.mysql.quoting import account, identifier, qualified
from hasteward_sql.mysql.recompute import recompute
from hasteward_sql.mysql.rewrite import Rewrite
from hasteward_sql.mysql.state import mark, mark_table
from hasteward_sql.mysql.swap import Names

#: errors of the client for a packet that is too large; 2006 can also mean that the server was stopped
_TOO_LARGE = ("ERROR 1153", "ERROR 2006")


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

    `definitions` holds stored programs and views by live schema, for schemas loaded under their own name;
    they are kept in memory because a failed run removes such a schema anyway. `plain` is set when the client
    rejects the first line of the dump (the sandbox command) or the dump selects its schema; such lines are
    then left out. `switched_off` has a line for each event of a copy, by its name.
    """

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
) -> Loading:
    """Load everything, then compare the tables with the manifest."""
    loading = Loading()
    open_journal(context, server, accounts)
    try:
        _read(context, server, source, items, accounts=accounts, loading=loading)
    except (RunFailed, SelectsSchemaError) as error:
        if loading.plain or not _needs_plain(error):
            raise
        loading.plain = True
        _read(context, server, source, items, accounts=accounts, loading=loading)
    found = read_schemas(context, server)
    check_movable(context, server, [found[item.names.new] for item in items if not item.names.fresh])
    loading.checks = [_compare(context, server, item, found[item.names.new]) for item in items]
    zone = str(source.manifest.catalog.get("time_zone") or "")
    recompute(context, server, [item.names.new for item in items], zone)
    return loading


def _needs_plain(error: RunFailed | SelectsSchemaError) -> bool:
    return isinstance(error, SelectsSchemaError) or rejects_sandbox(error)


def _read(
    context: EngineContext,
    server: Server,
    source: RestoreSource,
    items: Sequence[Item],
    *,
    accounts: Collection[str],
    loading: Loading,
) -> None:
    by_name, catalog = {item.name: item for item in items}, source.manifest.catalog
    whole = [item.name for item in items if not item.table]
    keys = [f"tables:{name}" for name in by_name]
    keys += [f"{kind}:{name}" for name in whole for kind in ("programs", "views")]
    keys += [f"account:{name}" for name in accounts if name not in loading.made]
    servers = catalog.get("servers", ()) if whole else ()
    keys += [f"server:{name}" for name in missing_servers(context, server, servers)]
    creates: dict[str, str] = {}
    there = read_schemas(context, server)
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
            _create_schema(context, server, item, there=item.names.live in there)
            with placeholder_sequences(context, server, None if item.names.fresh else item.live, item.entry):
                _load_tables(context, server, source, item, section=section, chunks=chunks, loading=loading)
            continue
        texts = loading.definitions.setdefault(item.names.live, {})
        texts[section.kind] = _rewritten(context, item, _text(chunks), loading)
        if section.kind == "views" and not item.names.fresh:
            rows = [mark(item.names.new, part, body) for part, body in texts.items()]
            server.run(context, *rows, what=f"keeping the programs and views of {item.names.live}")
            del loading.definitions[item.names.live]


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
    if names.fresh:
        create_marked(context, server, names.live, kind, there=there)
        return
    server.run(
        context,
        f"CREATE DATABASE {identifier(names.new)} {kind}",
        mark_table(names.new),
        mark(names.new, "run", context.run.id.encode()),
        what=f"creating a schema for {names.live}",
    )


def _load_tables(
    context: EngineContext,
    server: Server,
    source: RestoreSource,
    item: Item,
    *,
    section: Section,
    chunks: SectionBytes,
    loading: Loading,
) -> None:
    """Load tables and rows. Foreign keys into other schemas are added after the swap."""
    names, what = item.names, f"the tables of {item.names.live}"
    leaving = [] if names.fresh or item.table else crossings_of(source.manifest, item.name)
    history = item.entry.get("versioned") and needs_new_row_end(
        release(source.manifest.server_version), server.release
    )
    change = _change(server, item)
    as_stored = server.algorithm == section.algorithm and not (leaving or loading.plain or history or change)
    try:
        given = checked_head(chunks.fed() if as_stored else chunks, mend=loading.plain)
        given = only_table(given, item.table) if item.table else given
        given = with_definitions(given, change) if change else given
        given = redirect_keys(given, {one.target for one in leaving}) if leaving else given
        given = strip_first_sandbox(given) if loading.plain else given
        given = with_new_row_end(given) if history else given
        server.load(
            context, given, what=what, schema=names.new, known=section.fed_digest if as_stored else ""
        )
    except (RunFailed, SelectsSchemaError) as error:
        if not loading.plain and _needs_plain(error):
            found = read_schemas(context, server)[names.new]
            away = remove_sql(found, read_marks(context, server, names.new))
            server.run(context, *away, what=f"restarting the load of {names.live}")
        if isinstance(error, RunFailed) and any(each in error.message for each in _TOO_LARGE):
            raise RunFailed(
                f"{what}: the server closed the connection, probably because a row of the dump is larger"
                " than its max_allowed_packet",
                hint="SET GLOBAL max_allowed_packet = 1073741824   (in the server; then restore again)",
                code="restore.packet",
            ) from error
        raise
    if leaving:
        body = drop_waiting_keys(context, server, names.new, names.live, leaving)
        server.run(context, mark(names.new, OWN, body), what=f"keeping the keys of {names.live}")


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

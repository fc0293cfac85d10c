"""Backs up MongoDB as one archive of mongodump, without what restores keep in the server."""

from __future__ import annotations

import contextlib
import hashlib
import re
from collections import Counter, defaultdict
from collections.abc import Collection
from datetime import datetime
from typing import Any

from hasteward import (
    Algorithm,
    ClusterRef,
    ConnectionLost,
    DumpOptions,
    DumpProof,
    DumpSink,
    EngineContext,
    Gap,
    InvalidInput,
    Plan,
    Refused,
    RunFailed,
    Section,
    SectionWriter,
    Selection,
    Step,
    StepDone,
    Warned,
    end_orphans,
    rounded_size,
    some_of,
)
from hasteward_sql import LAG_SECONDS, SIZED, TableRows, or_without_database, stale
from hasteward_standalone.mongo.collect.archive import (
    OPLOG,
    ArchiveWriter,
    CollectionKind,
    CollectionName,
    Documents,
    Piece,
    Prelude,
)
from hasteward_standalone.mongo.collect.client import ONE_AT_A_TIME, Client
from hasteward_standalone.mongo.collect.damage import DamagedCollectionError, ServerGoneError
from hasteward_standalone.mongo.collect.journal import (
    Phase,
    ServerState,
    databases_of,
    is_live,
    is_ours,
    read_state,
    require_no_foreign_restore,
    unfinished_run_error,
)
from hasteward_standalone.mongo.collect.lock import require_free
from hasteward_standalone.mongo.collect.oplog import entries_of, operations
from hasteward_standalone.mongo.collect.partial_dump import dump_without
from hasteward_standalone.mongo.collect.privileges import check_restore
from hasteward_standalone.mongo.collect.selection import Selector, matches

#: why mongodump refuses --oplog
_NO_REPLICA_SET = re.compile(r"oplog.*no documents|--oplog.*mongos")
_NO_RIGHT = re.compile(r"oplog.*not authorized")
_DENIED = re.compile(r"Unauthorized|not authorized|not allowed")
_NO_MOMENT = "the backup may have only some of the writes made during the dump"


def dump(
    context: EngineContext, cluster: ClusterRef, client: Client, sink: DumpSink, options: DumpOptions
) -> DumpProof:
    """Check the server, show the plan, and back up all or the selected databases.

    A replica set is saved as it is at the end of the dump. The backup is refused if a restore runs meanwhile.
    """
    listing, note = _listing(context, client)
    state = read_state(context, client, listing)
    selection = options.selection
    databases = _selected_databases(context, listing, selection)
    _require_settled(context, client, state, selection)
    require_no_foreign_restore(state.foreign_swaps, databases)
    if not databases:
        raise Refused(
            f"the server in {client} has no user collection: a backup of it would hide a data loss",
            hint="check whether it is the right server, and whether its volume is mounted",
            code="dump.empty",
        )
    steps = tuple(Step(f"dump database {name}") for name in databases)
    title = f"dump {cluster} from MongoDB {listing.version} in {client}"
    notes = [note]
    reads_less = _skips_excluded(context, client, listing, selection) or _database_option(listing, selection)
    if selection and not reads_less:
        notes.append("mongodump also reads what the selection leaves out; it is not stored")
    if limit := check_restore(context, client, listing, selection):
        context.reporter.emit(Warned("dump.restore_rights", f"{limit.what}; {limit.remedy}"))
    options.announce(databases)
    if not context.approve(Plan(title, steps, notes=tuple(notes))):
        return DumpProof(str(client), listing.version, (), planned_only=True)
    end_orphans(context, client.place)
    if incomplete := sorted({name.database for name in state.incomplete} & set(databases)):
        options.flag_incomplete(incomplete)
    avoided = state.maybe_damaged if state.maybe_damaged and _can_skip(context, client, listing) else set()
    proof = _write_readable(context, client, sink, listing, selection, avoided=avoided)
    if gone := sorted(set(selection.databases) - proof.catalog["databases"].keys()):
        raise RunFailed(f"database {', '.join(gone)} was dropped before it was dumped", code="dump.failed")
    if _restore_fingerprint(read_state(context, client)) != _restore_fingerprint(state):
        raise Refused(
            f"another run has worked on {client} during the dump, which may mix old and restored collections",
            hint="wait until it has ended, and run the same command again",
            code="lock.held",
        )
    # A database of the last backup may be missing only because this login has lost access to it.
    expected = options.expected() if client.user or client.auth_database else ()
    for name in sorted({*expected} - proof.catalog["databases"].keys()):
        if selection.holds(name) and _is_hidden(context, client, name):
            text = f"database {name} is not in the backup: this login may no longer read it"
            hint = or_without_database(f"grant the role backup, or the role read on {name}", name)
            context.reporter.emit(Gap("dump.excluded", text, name, missing=True, database=name, hint=hint))
    return proof


def _is_hidden(context: EngineContext, client: Client, database: str) -> bool:
    """Return whether an unlisted database is hidden from this login, as opposed to dropped.

    A server lists only what the login may read. Asked by name, it denies access to a hidden database.
    """
    try:
        client.listing(context, f"--db={database}")
    except RunFailed as error:
        if not _DENIED.search(error.message):
            raise
        return True
    return False


def _require_settled(
    context: EngineContext, client: Client, state: ServerState, selection: Selection
) -> None:
    """Raise Refused if a restore is at work in the selection, or has left half a swap.

    The backup could then mix old and restored collections.
    """
    for record in state.open_runs:
        if any(map(selection.holds, record.databases)):
            require_free(context, client, state.listing)
            if record.phase is Phase.SWAPPING:
                raise unfinished_run_error(record, client)


def _selected_databases(context: EngineContext, listing: Prelude, selection: Selection) -> list[str]:
    """Return the selected databases, and warn of exclusions that match nothing.

    Raise InvalidInput if a named database is missing, or if every database is excluded.
    """
    names = databases_of(listing)
    chosen = list(filter(selection.holds, names))
    unknown = sorted(set(selection.databases) - set(names))
    if unknown or (names and not chosen):
        raise InvalidInput(
            f"this login sees no database {', '.join(unknown)}" if unknown else "every database is excluded",
            hint=f"select some of those that it sees: {some_of(names)}" if names else "",
            code="dump.no_such_database",
        )
    with_documents = [
        collection.name
        for collection in listing.collections
        if collection.name.database in chosen and collection.kind is not CollectionKind.VIEW
    ]
    known = {collection.name.database for collection in listing.collections}
    unmatched = [f"--exclude-database {name}" for name in selection.exclude_databases if name not in known]
    for pattern in selection.exclude_table_data:
        if not any(matches(name, pattern) for name in with_documents):
            unmatched.append(f"--exclude-table-data {pattern}")
    for option in unmatched:
        context.reporter.emit(Warned("dump.unmatched", f"{option} matches nothing"))
    return chosen


def _database_option(listing: Prelude, selection: Selection) -> list[str]:
    """Return ``--db`` if mongodump can make the selection itself: a single database, without an oplog.

    Otherwise, return no option: everything is dumped, and the archive is filtered here.
    """
    single = len(selection.databases) == 1 and not listing.has_oplog
    return [f"--db={selection.databases[0]}"] if single else []


def _restore_fingerprint(state: ServerState) -> tuple[int, set[CollectionName]]:
    """Return a value that every restore and undo changes: the journal's length and hasteward's collections.

    It is compared before and after a dump, to notice such a run. The collections are included because some
    logins cannot read the journal.
    """
    return len(state.journal), set(filter(is_ours, state.listing.names))


def _listing(context: EngineContext, client: Client) -> tuple[Prelude, str]:
    """List the collections, with the oplog if it is available. Also return the plan's note on consistency."""
    try:
        return client.listing(
            context, "--oplog"
        ), "with the oplog: all databases are consistent with each other"
    except RunFailed as error:
        if _NO_REPLICA_SET.search(error.message):
            return client.listing(context), f"the server is not a member of a replica set: {_NO_MOMENT}"
        if not _NO_RIGHT.search(error.message):
            raise
    user = client.user or "this login"
    text = f"{user} lacks the role backup: only what it may read is dumped, and {_NO_MOMENT}"
    context.reporter.emit(Warned("dump.oplog", text))
    return client.listing(context), text


def _skips_excluded(context: EngineContext, client: Client, listing: Prelude, selection: Selection) -> bool:
    """Return whether excluded collections are not even read."""
    return bool(selection.exclude_table_data) and _can_skip(context, client, listing)


def _can_skip(context: EngineContext, client: Client, listing: Prelude) -> bool:
    """Return whether a dump can leave collections unread. With an oplog, that takes mongoexport."""
    return not listing.has_oplog or client.can_export(context)


def _write_readable(
    context: EngineContext,
    client: Client,
    sink: DumpSink,
    listing: Prelude,
    selection: Selection,
    *,
    avoided: Collection[CollectionName],
) -> DumpProof:
    """Write the archive. After each damaged collection, begin again without its documents: a gap.

    `avoided` are kept collections, which are never stored, and must not even be read.
    """
    damaged: dict[CollectionName, DamagedCollectionError] = {}
    while True:
        try:
            proof = write(context, client, sink, listing, selection, unread={*avoided, *damaged})
            break
        except ServerGoneError as gone:
            raise ConnectionLost(f"collection {gone.name}", reason=gone.reason, remedy=gone.hint) from gone
        except DamagedCollectionError as error:
            context.check_lease()
            if error.name in damaged or not SectionWriter(context, sink, client.algorithm).restart():
                raise
            damaged[error.name] = error
            context.reporter.emit(Warned("dump.again", f"the dump begins again without {error.name}"))
    for name, damage in damaged.items():
        if selection.holds(name.database) and is_live(name):
            text = f"the documents of {name} could not be read, and are not in the backup: {damage.reason}"
            gap = Gap(
                "dump.unread_table", text, str(name), missing=True, database=name.database, hint=damage.hint
            )
            context.reporter.emit(gap)
    return proof


def write(
    context: EngineContext,
    client: Client,
    sink: DumpSink,
    listing: Prelude,
    selection: Selection,
    *,
    unread: Collection[CollectionName] = (),
) -> DumpProof:
    """Run mongodump and write the selected part of its archive to `sink`, as the backup's only section.

    Excluded and `unread` collections are not read. Report a gap if the oplog shows that this member lags.
    """
    writer = ArchiveWriter()
    digest = hashlib.sha256()
    contents = _CatalogBuilder()
    selector = Selector(lambda name: selection.holds(name.database), selection.exclude_table_data, unread)
    needs_filter = selection or unread or any(map(is_ours, listing.names))

    def take(dumped: Piece) -> None:
        """Filter a piece from mongodump, count it for the catalog, and write it to the sink."""
        if isinstance(dumped, Documents) and dumped.name == OPLOG:
            contents.note_writes(dumped)
        for piece in selector.select(dumped) if needs_filter else (dumped,):
            contents.note(piece)
            data = writer.encode(piece)
            digest.update(data)
            sink.write(data)

    def skips(name: CollectionName) -> bool:
        return selector.empties(name) or not selection.holds(name.database) or is_ours(name)

    options = [ONE_AT_A_TIME]
    if listing.has_oplog:
        options.append("--oplog")
    begun = context.clock.now()
    with contextlib.closing(selector):
        if unread or _skips_excluded(context, client, listing, selection):
            dump_without(context, client, take, skips=skips, with_oplog=listing.has_oplog)
        else:
            client.dump(context, take, *options, *_database_option(listing, selection))
    # even an idle primary writes to the oplog every ten seconds
    if contents.reached and (begun - contents.reached).total_seconds() > LAG_SECONDS:
        why = f"the oplog of this member ends at {contents.reached:%Y-%m-%d %H:%M} UTC"
        context.reporter.emit(stale("lag", why, "let it catch up"))
    context.reporter.emit(
        StepDone("dump", f"archive: {rounded_size(sink.position)}, proven complete", routine=True)
    )
    section = Section("archive", "", 0, sink.position, Algorithm.SHA256, digest.hexdigest())
    return DumpProof(str(client), listing.version, (section,), contents.catalog(selector))


class _CatalogBuilder:
    """Collects the catalog of a dump: the size of each collection, and the databases written meanwhile."""

    def __init__(self) -> None:
        self._sizes: Counter[CollectionName] = Counter()
        self._documents: dict[CollectionName, TableRows] = defaultdict(TableRows)
        self._views: set[CollectionName] = set()
        self._written: set[str] = set()
        self._is_first_entry = True
        #: the time of the last entry of the oplog
        self.reached: datetime | None = None

    def note_writes(self, oplog: Documents) -> None:
        """Record which databases were written during the dump, and the time that the oplog has reached.

        The first entry is the last write before the dump. It counts only if its transaction was still open.
        """
        for entry in entries_of(oplog):
            if not self._is_first_entry or {"partialTxn", "prepare"} & entry.get("o", {}).keys():
                self._written.update(operation.name.database for operation in operations([entry]))
            self._is_first_entry = False
            self.reached = entry["ts"].as_datetime()

    def note(self, piece: Piece) -> None:
        """Count a piece towards the sizes of the collections, including collections that the oplog creates.

        Raise RunFailed if the oplog shows that a collection was renamed during the dump.
        """
        if isinstance(piece, Prelude):
            self._sizes.update({collection.name: 0 for collection in piece.collections})
            self._views = {
                collection.name for collection in piece.collections if collection.kind is CollectionKind.VIEW
            }
        elif isinstance(piece, Documents) and piece.name != OPLOG:
            owner = piece.name.owner
            measured = self._documents[owner]
            self._documents[owner] = measured.extended(piece.documents)
            self._sizes[piece.name] += self._documents[owner].size - measured.size
        elif isinstance(piece, Documents):
            for operation in operations(entries_of(piece)):
                if operation.verb == "create":
                    self._sizes[operation.name] += 0
                elif operation.verb == "renameCollection":  # newer tools refuse this themselves
                    raise RunFailed(
                        f"{operation.name.collection} was renamed during the dump",
                        hint="run the same command again",
                        code="dump.failed",
                    )

    def catalog(self, selector: Selector) -> dict[str, Any]:
        """Return the manifest's catalog, with the sizes of the databases and of the largest collections.

        ``written`` lists the databases that need the oplog to be consistent, and ``without_rows`` the
        collections that were saved without documents.
        """
        databases: dict[str, Any] = {}
        for rank, (name, size) in enumerate(self._sizes.most_common()):
            if is_live(name):
                entry = databases.setdefault(name.database, {"bytes": 0, "sizes": {}, "documents": {}})
                entry["bytes"] += size
                if name not in self._views:
                    entry["documents"][name.owner.collection] = str(self._documents[name.owner])
                if rank < SIZED:
                    entry["sizes"][name.collection] = size
        catalog: dict[str, Any] = {"databases": databases}
        if OPLOG in self._sizes:
            catalog["written"] = sorted(self._written & databases.keys())
        for name in filter(selector.empties, sorted({name.owner for name in self._sizes} - self._views)):
            catalog.setdefault("without_rows", {}).setdefault(name.database, []).append(name.collection)
        return catalog

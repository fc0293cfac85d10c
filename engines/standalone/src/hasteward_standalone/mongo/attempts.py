"""Repeats a dump until it is readable and of one moment, and reports as gaps what it could not achieve."""

from __future__ import annotations

from dataclasses import replace
from functools import cache
from typing import NamedTuple

from hasteward import (
    ConnectionLost,
    DumpProof,
    DumpSink,
    Gap,
    SectionWriter,
    StepDone,
    Warned,
    some_of,
)
from hasteward_standalone.mongo.archiving import Archiver
from hasteward_standalone.mongo.collect.archive import (
    OPLOG,
    CollectionName,
    Documents,
    Piece,
    Prelude,
)
from hasteward_standalone.mongo.collect.damage import DamagedCollectionError, DisruptedError, ServerGoneError
from hasteward_standalone.mongo.collect.fingerprints import Fingerprints
from hasteward_standalone.mongo.collect.journal import (
    is_live,
)
from hasteward_standalone.mongo.collect.oplog import entries_of, operations
from hasteward_standalone.mongo.collect.selection import READ_TWICE


class Cause(NamedTuple):
    """Why a dump cannot be brought to one moment: the `subject` of its gap, the `text`, and the `cure`."""

    subject: str
    text: str
    cure: str


NO_OPLOG = Cause(
    "no oplog",
    "the server is not a member of a replica set",
    "make the server a replica set of one member (--replSet, then rs.initiate()), or back up a quiet server",
)
OPLOG_DENIED = Cause(
    "no oplog",
    "this login cannot dump with the oplog",
    "grant the role backup; a single server must also become a replica set of one member",
)
OPLOG_SPOILT = Cause(
    "unusable oplog",
    "a rename or an overflow has made the oplog useless",
    "back up when no collection is renamed or dropped, or enlarge the oplog with replSetResizeOplog",
)
NEW_SERIES = Cause(
    "new time series", "a time series that is created meanwhile is not restored", "back up again"
)


def write_readable(archiver: Archiver, sink: DumpSink, cause: Cause) -> DumpProof:
    """Write the archive. After each damaged collection, begin again without its documents: a gap.

    If the oplog turns out to be useless, begin again without it. `cause` explains data that is not of one
    moment.
    """
    context = archiver.context
    damaged: dict[CollectionName, DamagedCollectionError] = {}
    while True:
        try:
            proof, torn = _write_one_moment(archiver, sink)
            break
        except DisruptedError as error:
            if not (archiver.listing.has_oplog and _restart(archiver, sink)):
                raise
            context.reporter.emit(
                Warned("dump.again", f"the dump begins again without the oplog: {error.message}")
            )
            archiver = replace(archiver, listing=archiver.client.listing(context))
            cause = OPLOG_SPOILT
        except ServerGoneError as gone:
            raise ConnectionLost(f"collection {gone.name}", reason=gone.reason, remedy=gone.hint) from gone
        except DamagedCollectionError as error:
            if error.name in damaged or not _restart(archiver, sink):
                raise
            damaged[error.name] = error
            archiver = replace(archiver, unread=archiver.unread | {error.name})
            context.reporter.emit(Warned("dump.again", f"the dump begins again without {error.name}"))
    for name, damage in damaged.items():
        if archiver.selection.holds(name.database) and is_live(name):
            text = f"the documents of {name} could not be read, and are not in the backup: {damage.reason}"
            gap = Gap(
                "dump.unread_table", text, str(name), missing=True, database=name.database, hint=damage.hint
            )
            context.reporter.emit(gap)
    if torn:
        text = f"the backup is not of one moment: {some_of(torn)} changed during the dump, and {cause.text}"
        context.reporter.emit(Gap("dump.torn", text, cause.subject, hint=cause.cure, torn=torn))
    return proof


def _restart(archiver: Archiver, sink: DumpSink) -> bool:
    """Discard what was written. Return False if the sink cannot do that."""
    archiver.context.check_lease()
    return SectionWriter(archiver.context, sink, archiver.client.algorithm).restart()


class _Attempt(NamedTuple):
    """A written archive, and the names of its collections that are not of one moment."""

    proof: DumpProof
    torn: tuple[str, ...]


def _write_one_moment(archiver: Archiver, sink: DumpSink) -> _Attempt:
    """Write the archive, and once more if that is not of one moment.

    Without an oplog, both attempts are compared with a read between them, which is not stored. That read is
    spared if the server has committed nothing meanwhile.
    """

    @cache
    def other_read() -> Fingerprints:
        fingerprints = Fingerprints(archiver.saves)
        archiver.read(fingerprints.note)
        return fingerprints

    def attempt() -> _Attempt:
        if archiver.listing.has_oplog:
            series = _NewTimeSeries()
            proof = archiver.write(sink, series.note)
            torn = sorted(filter(archiver.saves, series.names))
        else:
            stored = Fingerprints(archiver.saves)
            commits = archiver.client.commits(archiver.context) if archiver.counts_commits else None
            proof = archiver.write(sink, stored.note)
            proof = replace(proof, catalog=proof.catalog | {READ_TWICE: True})
            was_idle = commits is not None and commits == archiver.client.commits(archiver.context)
            torn = [] if was_idle else stored.differences(other_read())
        return _Attempt(proof, tuple(map(str, torn)))

    try:
        first = attempt()
    except DisruptedError as error:
        if not _restart(archiver, sink):
            raise
        why = error.message
    else:
        if not (first.torn and _restart(archiver, sink)):
            return first
        why = f"{some_of(first.torn)} changed meanwhile"
    archiver.context.reporter.emit(StepDone("dump", f"the dump begins again: {why}"))
    return attempt()


class _NewTimeSeries:
    """Collects the `names` of the time series that only an archive's oplog has. No restore loads these."""

    def __init__(self) -> None:
        self._listed: set[CollectionName] = set()
        self.names: set[CollectionName] = set()

    def note(self, piece: Piece) -> None:
        """Take the next piece of the archive."""
        if isinstance(piece, Prelude):
            self._listed = piece.time_series
        elif isinstance(piece, Documents) and piece.name == OPLOG:
            # Most batches have no command, and need not be decoded once more.
            if any(b"timeseries" in entry or b"drop" in entry for entry in piece.documents):
                self._note_commands(piece)

    def _note_commands(self, oplog: Documents) -> None:
        for operation in operations(entries_of(oplog)):
            name = operation.name.owner
            if operation.verb == "create" and "timeseries" in operation.body and name not in self._listed:
                self.names.add(name)
            elif operation.verb == "drop":
                self.names.discard(name)

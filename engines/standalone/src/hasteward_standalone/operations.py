"""What the folder of each database provides, as the class `Operations` of its module ``operations``."""

from __future__ import annotations

import importlib
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import TYPE_CHECKING, NamedTuple

from hasteward import Check, Hint, InvalidInput, Suggestion
from hasteward_standalone.databases import DATABASES, Database

if TYPE_CHECKING:
    from hasteward import (
        ClusterRef,
        CompareOptions,
        Contents,
        DumpFile,
        DumpOptions,
        DumpProof,
        DumpSink,
        EngineContext,
        ExportOptions,
        ForeignDump,
        Identity,
        KeptData,
        LiveData,
        LoggedChange,
        LogSource,
        Place,
        PlannedRecovery,
        PutBack,
        RecoveryOptions,
        RecoveryWindow,
        RestoreOptions,
        RestoreOutcome,
        RestoreSource,
        RowComparison,
        SavedChain,
        Selection,
        ServerKind,
    )
    from hasteward_standalone.facts.settings import StandaloneSettings


class KeptDataOperations(NamedTuple):
    """The operations on kept data, bound to one server or to its directories."""

    list_kept: Callable[[], tuple[KeptData, ...]]
    discard: Callable[[tuple[KeptData, ...]], None]
    put_back: Callable[[str], PutBack]
    in_use: Callable[[tuple[KeptData, ...]], dict[str, str]]


@dataclass(frozen=True)
class DatabaseOperations(ABC):
    """The operations on one cluster. The static ones are chosen by a backup's format, and need no options.

    Methods import their code themselves, so that a command loads only what it runs.
    """

    context: EngineContext
    cluster: ClusterRef
    wanted: StandaloneSettings

    def place(self) -> Place:
        """Find the host or container in which the client programs run."""
        from hasteward_standalone.collect.location import find_place

        return find_place(self.context, self.cluster, self.wanted)

    @abstractmethod
    def checks(self) -> Iterator[Check]:
        """Check the login, the client programs and the privileges for a restore."""

    @abstractmethod
    def dump(self, sink: DumpSink, options: DumpOptions) -> DumpProof:
        """Log in, and write every section to `sink`."""

    @abstractmethod
    def restore(self, source: RestoreSource, options: RestoreOptions) -> RestoreOutcome:
        """Log in, restore beside the live data, and swap."""

    @abstractmethod
    def compare_live(self, source: RestoreSource) -> LiveData:
        """Log in, and find out what the live data lacks of a backup."""

    @abstractmethod
    def kept_data(self) -> KeptDataOperations:
        """Log in for work on what restores have kept."""

    @abstractmethod
    def scratch_server(self) -> ServerKind:
        """Return the kind of server in which ``verify`` restores."""

    @staticmethod
    @abstractmethod
    def contents(source: RestoreSource, place: tuple[str, ...], *, recursive: bool) -> Contents | None:
        """List what a backup holds below `place`."""

    @staticmethod
    @abstractmethod
    def export(context: EngineContext, source: RestoreSource, sink: DumpSink, options: ExportOptions) -> bool:
        """Write the selected part of a backup. Return False to leave the export to core."""

    @staticmethod
    def compare_rows(
        context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: CompareOptions
    ) -> RowComparison:
        """Compare a snapshot's rows with the live database or a second snapshot."""
        del context, options
        raise InvalidInput(
            "rows can be compared only in PostgreSQL, MariaDB and MySQL;"
            f" this backup has format {source.manifest.format}",
            hint=Hint(Suggestion("diff", cluster.flags), "   (without --rows)"),
            code="option.invalid",
        )

    def read_foreign(self, file: DumpFile, database: str) -> ForeignDump:
        """Read a dump that another tool has made. `database` names one that it does not name."""
        del file, database
        raise InvalidInput(
            f"{self.cluster} is no database, so it has no dumps to import",
            hint="name the cluster of the dump's database; for files, unpack them and make a backup",
            code="engine.unsupported",
        )

    def identify(self) -> tuple[Identity, Place] | None:
        """Return the server's own identifiers and where they were read, or None if it has none."""
        return None

    def recover(self, options: RecoveryOptions) -> PlannedRecovery:
        """Log in, and plan a point-in-time recovery."""
        del options
        raise self._no_recovery()

    def window(self, options: RecoveryOptions) -> RecoveryWindow | None:
        """Return the period to which the server can be recovered, or None if it keeps no logs."""
        del options
        return None

    def changes(
        self, since: datetime, rows: int, options: RecoveryOptions | None = None
    ) -> tuple[LoggedChange, ...]:
        """List the logged drops `since` then, and the changes of `rows` rows or more."""
        del since, rows, options
        raise self._no_recovery()

    def later_commits(self, logs: SavedChain, backup: RestoreSource | None, selection: Selection) -> bool:
        """Return whether the saved `logs` have commits that a restore of `backup` would leave out."""
        del logs, backup, selection
        return False

    def logs(self, where: Place, identifiers: Mapping[str, str]) -> LogSource:
        """Log in at `where`, and list the logs to save. The server has these `identifiers` beside its own."""
        del where, identifiers
        raise self._no_recovery()

    def _no_recovery(self) -> InvalidInput:
        return InvalidInput(
            f"--db-type {self.wanted.db_type} has no point-in-time recovery;"
            " only its backups can be restored",
            hint=Suggestion("get backups"),
            code="engine.unsupported",
        )


def operations_on(
    context: EngineContext, cluster: ClusterRef, wanted: StandaloneSettings
) -> DatabaseOperations:
    """Return the operations on a cluster, by its ``--db-type``."""
    return _import_operations(DATABASES[wanted.db_type])(context, cluster, wanted)


def reader_of(source: RestoreSource) -> type[DatabaseOperations] | None:
    """Return the operations of the database whose format a backup has; None for an unknown format."""
    for database in DATABASES.values():
        if database.layout.reads(source.manifest.format):
            return _import_operations(database)
    return None


def _import_operations(database: Database) -> type[DatabaseOperations]:
    module = importlib.import_module(f"hasteward_standalone.{database.folder}.operations")
    operations: type[DatabaseOperations] = module.Operations
    return operations

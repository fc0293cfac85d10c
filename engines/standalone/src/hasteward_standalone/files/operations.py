"""The operations on directories."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import TYPE_CHECKING

from hasteward import Check, HostRef, Identity, Known, identify_machine
from hasteward_standalone.operations import DatabaseOperations, KeptDataOperations
from hasteward_standalone.resources import layout, saved_folders

if TYPE_CHECKING:
    from hasteward import (
        Contents,
        DumpOptions,
        DumpProof,
        DumpSink,
        EngineContext,
        ExportOptions,
        LiveData,
        Place,
        RestoreOptions,
        RestoreOutcome,
        RestoreSource,
        ServerKind,
    )


class Operations(DatabaseOperations):
    """See `DatabaseOperations`."""

    def checks(self) -> Iterator[Check]:
        """Check that each directory can be read, and which tar there is."""
        from hasteward_standalone.files.checks import directory_checks

        return directory_checks(self.context, self.place(), self.wanted)

    def identify(self) -> tuple[Identity, Place] | None:
        """Return the identifiers of the machine with the directories, and whether these have files."""
        from hasteward_standalone.files.collect.shell import measure

        where = self.context.via
        if not isinstance(where, HostRef):
            return None
        identifiers = identify_machine(self.context, where, self.cluster.namespace)
        if not identifiers:
            return None
        states = (measure(self.context, where, path, sized=False) for path in self.wanted.targets.values())
        has_files = any(state.obstacle not in {"absent", "empty"} for state in states)
        return Identity(identifiers, Known(has_files, str(where))), where

    def dump(self, sink: DumpSink, options: DumpOptions) -> DumpProof:
        """Back up the directories."""
        from hasteward_standalone.files.dump.run import dump

        return dump(
            self.context,
            self.cluster,
            self.place(),
            sink,
            self.wanted.path,
            exclude=self.wanted.exclude_path,
            trees=options.trees,
            may_be_empty=self.wanted.may_be_empty,
            earlier=options.earlier,
            previous=options.previous,
        )

    def restore(self, source: RestoreSource, options: RestoreOptions) -> RestoreOutcome:
        """Extract beside the live files, and swap."""
        from hasteward_standalone.facts.patterns import check_patterns
        from hasteward_standalone.files.restore.run import restore

        where = self.place()
        folders = sorted({*self.wanted.path, *saved_folders(source.manifest)})
        check_patterns("--exclude-path", self.wanted.exclude_path, folders)
        return restore(
            self.context,
            self.cluster,
            where,
            source,
            options,
            into=self.wanted.targets,
            include=self.wanted.include_path,
            exclude=self.wanted.exclude_path,
            ownership_by_name=self.wanted.ownership_by_name,
            ownership_by_id=self.wanted.ownership_by_id,
        )

    def compare_live(self, source: RestoreSource) -> LiveData:
        """Compare the names and times of the live files with those of a backup."""
        from hasteward_standalone.files.collect.live_data import compare_live

        return compare_live(self.context, self.place(), source, self.wanted.path, self.wanted.may_be_empty)

    def kept_data(self) -> KeptDataOperations:
        """Return the operations on the files that restores have kept in the destination directories."""
        from hasteward_standalone.files.restore.kept_data import discard, list_kept
        from hasteward_standalone.files.restore.kept_use import in_use
        from hasteward_standalone.files.restore.undo import undo_restore

        where = self.place()
        folders = tuple(self.wanted.targets.values())
        excluded = self.wanted.exclude_path
        return KeptDataOperations(
            partial(list_kept, self.context, where, folders, excluded),
            partial(discard, self.context, where, folders),
            partial(undo_restore, self.context, self.cluster, where, folders=folders, exclude=excluded),
            partial(in_use, self.context, where),
        )

    def scratch_server(self) -> ServerKind:
        """Return the kind of server in which ``verify`` restores."""
        from hasteward_standalone.files.drill import FILES

        return FILES

    @staticmethod
    def contents(source: RestoreSource, place: tuple[str, ...], *, recursive: bool) -> Contents | None:
        """List a backup's directories and files."""
        from hasteward_standalone.files.collect.contents import contents

        return contents(source, place, recursive=recursive)

    @staticmethod
    def export(context: EngineContext, source: RestoreSource, sink: DumpSink, options: ExportOptions) -> bool:
        """Write the directories of a backup as one tar."""
        from hasteward_standalone.files.dump.export import export

        # `options` select parts of a database dump, which a backup of directories does not have.
        if options:
            return False
        export(source, sink, layout(context.options).selection)
        return True

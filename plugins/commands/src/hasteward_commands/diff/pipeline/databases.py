"""Choose the databases of a comparison from the manifest of its source."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from hasteward.domain.errors import InvalidInput
from hasteward.domain.quoting import printable
from hasteward.domain.snapshots.dump_catalog import DumpCatalog
from hasteward.domain.snapshots.manifest import Manifest
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.domain.units import some_of
from hasteward.pipelines.restore.destination import require_in_backup
from hasteward_commands.diff.pipeline.parameters import CompareParameters

#: the number of databases for which an error suggests a command
_SUGGESTED = 3


def choose_databases(manifest: Manifest, asked: CompareParameters, command: str) -> tuple[str, ...]:
    """Return the databases to compare: the named ones, or else all of the cluster's that have tables.

    Raises InvalidInput if there is none, or if a flag such as ``--table`` needs a single database. The hint
    then repeats the user's `command` with ``--database``.
    """
    if asked.databases:
        return asked.databases
    names = tuple(filter(asked.selection.holds, _with_tables(manifest)))
    if not names:
        raise InvalidInput(
            f"the snapshot of {manifest.dated} has no database with tables",
            hint=Suggestion("get backups"),
            code="diff.no_such_database",
        )
    if len(names) > 1 and asked.single_database_flag:
        commands = [replace(asked, databases=(name,)).command_line(command) for name in names[:_SUGGESTED]]
        raise InvalidInput(
            f"{asked.single_database_flag} needs --database: there are {printable(some_of(names))}",
            hint=Hint.of_lines(commands),
            code="setting.conflict",
        )
    return names


def require_databases(manifest: Manifest, databases: Sequence[str]) -> None:
    """Raise InvalidInput if the snapshot is known to lack one of the databases."""
    require_in_backup(manifest, databases, table="")
    stored = DumpCatalog(manifest.catalog).databases
    for name in databases:
        if stored is not None and name not in stored:
            raise InvalidInput(
                f"the snapshot of {manifest.dated} has no database {printable(name)}",
                hint=f"it has {printable(some_of(sorted(stored))) or 'none'}",
                code="diff.no_such_database",
            )


def _with_tables(manifest: Manifest) -> list[str]:
    """Return the snapshot's databases, except those known to have no tables, like an unused ``postgres``."""
    catalog = DumpCatalog(manifest.catalog)
    stored = catalog.databases
    if stored is None:
        return sorted({section.name for section in manifest.sections if section.name})
    return [name for name in sorted(stored) if not catalog.counts_no_tables(name)]

"""The configuration that a host had: as its backups have saved it, or as far as they tell."""

from __future__ import annotations

import copy
import shlex
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from hasteward.builtin.hosts.containers.labelled import find_program
from hasteward.builtin.hosts.first_config.file import Document, sections, table_name
from hasteward.builtin.hosts.first_config.survey import survey
from hasteward.cli.snapshots import made_with
from hasteward.config.file import TABLES
from hasteward.config.setting import Setting
from hasteward.config.values import from_toml
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import InvalidInput
from hasteward.domain.prefix import host_name
from hasteward.domain.selection import Selection
from hasteward.domain.snapshot import SnapshotFilter
from hasteward.domain.tags import EXCLUDED, tag_text
from hasteward.domain.units import some_of
from hasteward.pipelines.catalog import with_selection
from hasteward.pipelines.manifests import read_manifest
from hasteward.ports.host import HostRef

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.builtin.hosts.first_config.hosts import BackedUpHost
    from hasteward.domain.manifest import Manifest
    from hasteward.domain.snapshot import Snapshot, SnapshotEntry
    from hasteward.ports.repository import Repository


@dataclass(frozen=True, slots=True)
class LastBackup:
    """The backup that stands for a cluster. `fuller` is an older backup that ``latest`` may prefer to it."""

    snapshot: Snapshot
    manifest: Manifest
    fuller: Snapshot | None = None

    def lacks(self, other: Snapshot) -> tuple[str, ...]:
        """What this backup leaves out, and the other backup does not."""
        wanted = SnapshotFilter(excluded=other.excluded, selected=Selection.of(other.selection))
        return wanted.misses(self.snapshot)

    @property
    def cluster(self) -> ClusterRef:
        """Whose it is."""
        return ClusterRef(self.manifest.engine, self.manifest.namespace, self.manifest.cluster)

    @property
    def saved(self) -> Document:
        """See `Manifest.configuration`."""
        return dict(self.manifest.configuration or {})

    @property
    def about(self) -> str:
        """What has to be installed for it, and how old it is."""
        version = self.manifest.server_version
        what = f"version {version}" if version else some_of(self.snapshot.selection)
        return f"{what or self.manifest.member}, saved {self.snapshot.time:%Y-%m-%d %H:%M} UTC"


@dataclass(slots=True)
class FormerConfig:
    """`backups` are by the name after ``-c``; the `unplaced` ones have no table, for lack of a server.
    `repository` is the table of the repository that was read, "" for the top of the file, and None if it
    holds copies.
    """

    document: Document
    repository: str | None = ""
    backups: dict[str, LastBackup] = field(default_factory=dict)
    unplaced: list[LastBackup] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)

    @property
    def tables(self) -> dict[str, Document]:
        """Those of the clusters."""
        tables: dict[str, Document] = self.document.setdefault("clusters", {})
        return tables

    def add(self, backup: LastBackup, values: Document) -> None:
        """A table for a cluster that had none."""
        cluster = backup.cluster
        name = table_name(cluster.name, self.tables) if cluster.name in self.tables else cluster.name
        renamed = {} if name == cluster.name else {"cluster": cluster.name}
        self.tables[name] = {"engine": cluster.engine, "namespace": cluster.namespace, **renamed, **values}
        self.backups[name] = backup
        if self.document.get("cluster") == cluster.name:
            del self.document["cluster"]  # or the jobs would take it twice


def former_config(
    run: Execution, repository: Repository, host: BackedUpHost, known: Mapping[str, Setting]
) -> FormerConfig:
    """Starts no program that the repository names."""
    backups = []
    for entry, *others in host.clusters:
        selections = run.plugins.engine(entry.snapshot.tags.engine).info.selections
        snapshot = with_selection(repository, entry, selections).snapshot
        manifest = read_manifest(repository, entry)
        if manifest.configuration and not is_usable(manifest.configuration, known):
            run.warn("config.broken", f"snapshot {snapshot.short_id} holds an invalid configuration")
            manifest = replace(manifest, configuration=None)
        backup = LastBackup(snapshot, manifest)
        # a backup with gaps is not named by its id, which would skip the checks of ``latest``
        fuller = None if entry.gaps else _fuller_backup(backup, others)
        backups.append(replace(backup, fuller=fuller))
    source = next((backup for backup in backups if backup.saved.get("file")), None)
    former = FormerConfig(copy.deepcopy(source.saved["file"]) if source else {})
    if source and ("backups_path" in former.document or "repositories" in former.document):
        former.repository = None if source.snapshot.copied else source.saved["repository"]
    has_clusters = bool(former.tables or "containers" in former.document)
    _match_tables(former, backups, host.name)
    unknown = []
    for backup in (backup for backup in backups if backup not in former.backups.values()):
        saved = backup.saved
        if saved.get("cluster"):
            former.add(backup, saved["cluster"])
        elif saved and saved["table"] not in {*saved["file"].get("clusters", ()), *former.tables}:
            former.backups[saved["table"]] = backup  # a plugin names it, as a container by its label
        elif has_clusters:
            former.notes.append(f"{backup.cluster} ({backup.about}) is not in this configuration")
        else:
            unknown.append(backup)
    if unknown:
        former.notes.append("without a saved configuration, this one is made from what runs here")
        _reconstruct(run, former, unknown)
    former.notes += (note for own in host.clusters for note in _other_selections(own))
    former.notes += (f"{name} is backed up by {other} now" for name, other in host.moved.items())
    if not former.document.get("jobs"):
        schedule = tag_text(backups[0].snapshot.tags.schedule)
        former.document |= {"default_schedule": schedule} if schedule else {}
        former.document["jobs"] = {"backup": {}, "verify": {}, "check": {}}
    return former


def _fuller_backup(newest: LastBackup, older: Sequence[SnapshotEntry]) -> Snapshot | None:
    """The last backup with rows or files that the newest backup excludes.

    None if the newest backup lacks whole databases or directories: then ``latest`` has to choose.
    """
    if any(entry.snapshot.time > newest.snapshot.time for entry in older):
        return None  # a backup by hand has followed the job's
    if newest.snapshot.incomplete or Selection.of(newest.snapshot.selection).exclude_databases:
        return None
    for entry in sorted(older, key=lambda entry: entry.position, reverse=True):
        if newest.lacks(entry.snapshot):
            return entry.snapshot if _included(entry.snapshot) == _included(newest.snapshot) else None
    return None


def _included(snapshot: Snapshot) -> set[str]:
    return {name for name in snapshot.selection if not name.startswith(EXCLUDED)}


def is_usable(saved: Mapping[str, Any], known: Mapping[str, Setting]) -> bool:
    """Whether a `Manifest.configuration` has its form, and values that this release can read."""
    try:
        for where, values in (*sections(saved["file"]), ("cluster", saved["cluster"])):
            shlex.split(values.get("via") or "")
            for key, value in values.items():
                if isinstance(value, dict) and (where or key not in TABLES):
                    return False
                # only its engine knows the type of an option
                if value is not None and key in known and not known[key].engine:
                    from_toml(known[key], value, where)
        return isinstance(saved["table"], str) and isinstance(saved["repository"], str)
    except (AttributeError, KeyError, ValueError, InvalidInput):
        return False


def _match_tables(former: FormerConfig, backups: Sequence[LastBackup], host: str) -> None:
    """Find the backup of each table. Its namespace is written down, because the default is the host's
    name.
    """
    for name, table in former.tables.items():
        values = former.document | table
        named = {
            backup.cluster.namespace: backup
            for backup in backups
            if backup.cluster.name == table.get("cluster", name)
            if str(values.get("engine") or "").lower() in {"", backup.cluster.engine}
        }
        used = (namespace for namespace, backup in named.items() if backup.saved.get("table") == name)
        default = host_name(shlex.split(table["via"]), host) if table.get("via") is not None else ""
        if namespace := table.get("namespace") or next(used, "") or values.get("namespace") or default:
            table["namespace"] = namespace
        if namespace in named:
            table["engine"], former.backups[name] = named[namespace].cluster.engine, named[namespace]


def _reconstruct(run: Execution, former: FormerConfig, backups: Sequence[LastBackup]) -> None:
    """A directory has its old place. A database gets the container or server of its name, or the only
    server of its kind.
    """
    program, containers = find_program(run)
    servers = {
        (engine, run.plugins.engine(engine).layout(server.options).format, server.name): server
        for engine, server in survey(run.plugins)
    }
    waiting = {}
    for backup in backups:
        cluster, manifest = backup.cluster, backup.manifest
        engine = run.plugins.engine(cluster.engine)
        options = {key: value for key, value in made_with(run, backup.snapshot).items() if value}
        if any(seen.table and seen.name == cluster.name for seen in containers):
            former.document["containers"], former.backups[cluster.name] = program, backup
        elif options and engine.layout(options).selection and manifest.member == str(HostRef()):
            former.add(backup, {"via": "", **options})
        else:
            waiting[cluster.engine, manifest.format, cluster.name, cluster.namespace] = backup
    for key, backup in waiting.items():
        # by engine, format and name; then without the name
        fitting = (
            [server for kind, server in servers.items() if kind[:length] == key[:length]]
            for length in (3, 2)
            if sum(other[:length] == key[:length] for other in waiting) == 1
        )
        if server := next((found[0] for found in fitting if len(found) == 1), None):
            former.add(backup, {"via": shlex.join(server.prefix), **server.options, **_selected(backup)})
            former.notes.append(f"{backup.cluster.name} is now {server.about}")
        else:
            former.unplaced.append(backup)


def _selected(backup: LastBackup) -> dict[str, Any]:
    selected = Selection.of(backup.snapshot.selection)
    values = {
        "database": selected.databases,
        "exclude_database": selected.exclude_databases,
        "exclude_table_data": selected.exclude_table_data,
    }
    return {key: names for key, names in values.items() if names}


def _other_selections(backups: Sequence[SnapshotEntry]) -> Iterator[str]:
    """One restore brings back one backup, so the person has to know of the others."""
    first, *others = (_included(entry.snapshot) for entry in backups)
    if first and (rest := sorted({name for names in others for name in names} - first)):
        yield f"other backups of {backups[0].snapshot.tags.cluster} hold {some_of(rest)}"

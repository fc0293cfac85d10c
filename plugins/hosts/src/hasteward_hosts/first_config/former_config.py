"""The configuration that a host had: as saved in its backups, or else reconstructed from them."""

from __future__ import annotations

import copy
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import TYPE_CHECKING, Any

from hasteward.config.file import TABLES
from hasteward.config.setting import Setting
from hasteward.config.values import from_toml
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError, InvalidInput
from hasteward.domain.hosts.prefix import host_name
from hasteward.domain.recovery.current_series import current_backups
from hasteward.domain.recovery.point import find_recovery_point
from hasteward.domain.recovery.request import LATEST, Holdings, LaterLogs, LogUse, Wish
from hasteward.domain.snapshots.identity import may_be_same
from hasteward.domain.snapshots.listing import SnapshotFilter
from hasteward.domain.snapshots.log_chains import LogChain, cluster_of
from hasteward.domain.snapshots.relation import DataState
from hasteward.domain.snapshots.selection import Selection
from hasteward.domain.snapshots.tags import EXCLUDED, tag_text
from hasteward.domain.units import some_of
from hasteward.pipelines.snapshots.catalog import with_selection
from hasteward.pipelines.snapshots.manifests import read_manifest
from hasteward.ports.host import HostRef
from hasteward_commands.inference.snapshots import snapshot_options
from hasteward_hosts.containers.discovery import find_program
from hasteward_hosts.first_config.file import Document, sections, table_name
from hasteward_hosts.first_config.hosts import has_rival_machines
from hasteward_hosts.first_config.survey import survey

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry
    from hasteward.domain.snapshots.lost_data import LostData
    from hasteward.domain.snapshots.manifest import Manifest
    from hasteward.ports.discovery import LocalCluster
    from hasteward.ports.repository import Repository
    from hasteward_hosts.first_config.hosts import BackedUpHost


@dataclass(frozen=True, slots=True)
class LastBackup:
    """The last backup that a cluster's job has made, and what a restore takes.

    `fuller` is an older backup that ``latest`` would take for rows or files which this one excludes. `newer`
    is a later backup that it takes instead. With `has_logs`, the repository has saved logs of the cluster.
    They have newer data up to `logs_until`, or else that is None. They continue the backup `logs_base`, and
    end with the state `logs_end` of `logs_chain`.

    `others` are the last backups of the cluster's other current series, newest first. `before_gaps` are the
    last backups with data whose loss an open gap reports, each with that loss.
    """

    snapshot: Snapshot
    manifest: Manifest
    fuller: Snapshot | None = None
    newer: Snapshot | None = None
    has_logs: bool = False
    logs_until: datetime | None = None
    logs_base: Snapshot | None = None
    logs_end: DataState | None = None
    logs_chain: LogChain | None = None
    others: tuple[LastBackup, ...] = ()
    before_gaps: tuple[tuple[LastBackup, tuple[LostData, ...]], ...] = ()
    #: whether another machine has backups under the same name, so that a restore must name this one
    has_namesake: bool = False
    #: for one of the `others`: the saved logs that have newer data of its databases
    later_logs: LaterLogs | None = None

    @property
    def taken(self) -> Snapshot:
        """The backup from which a restore starts."""
        return self.logs_base or self.newer or self.snapshot

    @property
    def reach(self) -> datetime:
        """The time of the data that a restore brings back."""
        return self.logs_until or self.taken.time

    @property
    def newest_state(self) -> DataState:
        """The state that a server must have reached, if it has lost nothing that was saved."""
        return self.logs_end or DataState.of_backup(self.taken)

    @property
    def other_archive(self) -> str:
        """Where the server also archived its log, such as "pgBackRest stanza main"; "" if that is unknown."""
        in_logs = self.logs_chain.last.range.details.get("archive") if self.logs_chain else None
        archive = in_logs or self.manifest.catalog.get("log_archive")
        return archive if isinstance(archive, str) else ""

    def selects(self, name: str) -> bool:
        """Return whether the backup was asked to save this database or directory."""
        if name.startswith("/"):
            return any(f"{name}/".startswith(f"{path}/") for path in _included(self.snapshot))
        return Selection.of(self.snapshot.selection).holds(name)

    @property
    def excludes(self) -> bool:
        """Whether the backup leaves out some rows or files of what it selects."""
        return len(self.snapshot.excluded) > len(Selection.of(self.snapshot.selection).exclude_databases)

    def lacks(self, other: Snapshot) -> tuple[str, ...]:
        """Return what this backup leaves out, and the other backup does not."""
        wanted = SnapshotFilter(excluded=other.excluded, selected=Selection.of(other.selection))
        return wanted.misses(self.snapshot)

    @property
    def cluster(self) -> ClusterRef:
        """The cluster that was backed up."""
        return ClusterRef(self.manifest.engine, self.manifest.namespace, self.manifest.cluster)

    @property
    def saved(self) -> Document:
        """The configuration that was saved with the backup (`Manifest.configuration`); empty if none was."""
        return dict(self.manifest.configuration or {})

    @property
    def about(self) -> str:
        """A short description: the server version or the selection, and the time of the data."""
        version = self.manifest.server_version
        what = f"version {version}" if version else some_of(self.snapshot.selection)
        logs = f", with logs until {self.logs_until:%Y-%m-%d %H:%M} UTC" if self.logs_until else ""
        saved = (self.newer or self.snapshot).time
        return f"{what or self.manifest.member}, saved {saved:%Y-%m-%d %H:%M} UTC{logs}"


@dataclass(slots=True)
class FormerConfig:
    """A host's recovered configuration, with the last backup of each cluster.

    `backups` are keyed by the name after ``-c``. The `unplaced` backups have no table, because no server was
    found for them. `repository` says where the document describes the repository that was read: the name of a
    table, "" for the top of the file, or None if that is unknown because the backups are copies.
    """

    document: Document
    repository: str | None = ""
    backups: dict[str, LastBackup] = field(default_factory=dict)
    unplaced: list[LastBackup] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)

    @property
    def tables(self) -> dict[str, Document]:
        """The document's ``[clusters.NAME]`` tables by name. Changing them changes the document."""
        tables: dict[str, Document] = self.document.setdefault("clusters", {})
        return tables

    def add(self, backup: LastBackup, values: Document) -> None:
        """Add a table with `values` for the backup's cluster, under another name if its own is taken."""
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
    """Rebuild a host's configuration from its backups, with default jobs if it had none.

    `known` are the settings that this installation knows, by name. The repository is not trusted, so no
    program that it names is started.
    """
    backups = [_main_backup(run, repository, entries, host.holdings, known) for entries in host.clusters]
    source = next((backup for backup in backups if backup.saved.get("file")), None)
    former = FormerConfig(copy.deepcopy(source.saved["file"]) if source else {})
    if source and ("backups_path" in former.document or "repositories" in former.document):
        # a copied backup names the repository that it was made in, not the one that is read now
        former.repository = None if source.snapshot.copied else source.saved["repository"]
    _assign_backups(run, former, backups, host.name)
    former.notes += (f"{name} is backed up by {other} now" for name, other in host.moved.items())
    if not former.document.get("jobs"):
        if schedule := tag_text(backups[0].snapshot.tags.schedule):
            former.document["default_schedule"] = schedule
        former.document["jobs"] = {"backup": {}, "verify": {}, "check": {}}
    return former


def _main_backup(
    run: Execution,
    repository: Repository,
    backups: Sequence[SnapshotEntry],
    holdings: Holdings,
    known: Mapping[str, Setting],
) -> LastBackup:
    """Return the backup with which a cluster's restore begins, with those of its other current series.

    That is the first of `backups`, unless it has only some databases and a job saves the whole server.
    """

    def read(entry: SnapshotEntry) -> LastBackup:
        return _last_backup(run, repository, entry, holdings, known)

    first = backups[0]
    ids = {entry.snapshot.id for entry in backups}
    listed = [entry for entry in holdings.entries if entry.snapshot.id in ids]
    current = [
        entry
        for entry in current_backups(listed)
        if may_be_same(first.snapshot.identifiers, entry.snapshot.identifiers)
    ]
    main = read(first)
    if Selection.of(main.snapshot.selection).databases:
        selections = {entry.snapshot.tags.selection for entry in current}
        is_by_job = bool(first.snapshot.tags.schedule_name)
        for entry in backups:
            tags = entry.snapshot.tags
            is_whole = tags.selection in selections and not _included(entry.snapshot)
            if is_whole and bool(tags.schedule_name) == is_by_job:
                whole = read(entry)
                # The newest backup has the newest configuration.
                manifest = replace(whole.manifest, configuration=main.manifest.configuration)
                main = replace(whole, manifest=manifest)
                break
    by_id = {entry.snapshot.id: entry for entry in listed}
    gaps = [gap for entry in current for gap in entry.gaps if gap.losses and not gap.accepted]
    return replace(
        _with_logs(main, holdings),
        others=tuple(
            _with_later_logs(read(entry), holdings)
            for entry in current
            if entry.snapshot.id != main.snapshot.id
        ),
        before_gaps=tuple(
            (read(by_id[gap.last_without]), gap.losses) for gap in gaps if gap.last_without in by_id
        ),
    )


def _last_backup(
    run: Execution,
    repository: Repository,
    entry: SnapshotEntry,
    holdings: Holdings,
    known: Mapping[str, Setting],
) -> LastBackup:
    """Read the last backup of a cluster's job with its manifest, and ask what ``latest`` means.

    If the configuration saved in it does not fit the `known` settings, it is dropped with a warning.
    """
    selections = run.plugins.engine(entry.snapshot.tags.engine).info.selections
    snapshot = with_selection(repository, entry, selections).snapshot
    manifest = read_manifest(repository, entry)
    if manifest.configuration and not is_usable(manifest.configuration, known):
        run.warn("config.broken", f"snapshot {snapshot.short_id} holds an invalid configuration")
        manifest = replace(manifest, configuration=None)
    backup = LastBackup(snapshot, manifest)
    if has_rival_machines([other for other in holdings.entries if other.snapshot.path == snapshot.path]):
        return replace(backup, has_namesake=True)
    # The restore may not know what the job excludes.
    wanted = replace(_filter_for(snapshot), selected=Selection(Selection.of(snapshot.selection).databases))
    try:
        latest = find_recovery_point(replace(holdings, chains=()), Wish((wanted,))).entry.snapshot
    except HastewardError:  # The restore will explain that.
        return backup
    if latest.time > snapshot.time:
        return backup if latest.empty else replace(backup, newer=latest)
    # With `fuller`, the restore names this backup by id, and so skips the checks of ``latest``.
    is_sound = not (entry.gaps or snapshot.incomplete or Selection.of(snapshot.selection).exclude_databases)
    is_fuller = backup.lacks(latest) and _included(latest) == _included(snapshot)
    return replace(backup, fuller=latest) if is_sound and is_fuller else backup


def _with_later_logs(backup: LastBackup, holdings: Holdings) -> LastBackup:
    """Return the backup of a second job with the saved logs that can be replayed for its databases."""
    snapshot = backup.snapshot
    chains = [chain for chain in holdings.chains if chain.cluster == cluster_of(snapshot)]
    wanted = replace(_filter_for(snapshot), selected=Selection.of(snapshot.selection))
    if not (chains and wanted.selected.databases):
        return backup
    try:
        point = find_recovery_point(replace(holdings, chains=chains), Wish((wanted,)))
    except HastewardError:  # The restore will explain that.
        return backup
    own = (logs for logs in point.later_logs if logs.backup.snapshot.id == snapshot.id)
    return replace(backup, later_logs=next(own, None))


def _with_logs(backup: LastBackup, holdings: Holdings) -> LastBackup:
    """Return the backup with what ``--at latest`` makes of it. With a `fuller` one, it is named by its id."""
    snapshot = backup.snapshot
    chains = [chain for chain in holdings.chains if chain.cluster == cluster_of(snapshot)]
    if not chains:
        return backup
    wanted = replace(_filter_for(snapshot), selected=Selection.of(snapshot.selection))
    wish = Wish((wanted,), snapshot.id if backup.fuller else LATEST, LogUse.TO_END)
    try:
        point = find_recovery_point(replace(holdings, chains=chains), wish)
    except InvalidInput:  # No logs continue the named backup.
        return backup
    end = point.end
    if not (point.chains and end and end.chain):
        return replace(backup, has_logs=end is not None)
    return replace(
        backup,
        has_logs=True,
        logs_until=end.chain.until,
        logs_base=point.entry.snapshot,
        logs_end=end.state,
        logs_chain=end.chain,
    )


def _filter_for(backup: Snapshot) -> SnapshotFilter:
    """Return the filter for the backups under the name of this backup."""
    tags = backup.tags
    return SnapshotFilter(tags.engine, tags.namespace, tags.cluster, tags.type, backup.path)


def _assign_backups(run: Execution, former: FormerConfig, backups: Sequence[LastBackup], host: str) -> None:
    """Record in `former` which configured cluster each backup of `host` belongs to.

    A backup that matches no ``[clusters.NAME]`` table gets one from the settings saved with it. Without
    these, it is only mentioned in a note. If the configuration has no clusters at all, they are worked out
    from what runs on this machine.
    """
    has_clusters = bool(former.tables or "containers" in former.document)
    _match_tables(former, backups, host)
    unknown = []
    for backup in backups:
        if backup in former.backups.values():
            continue
        saved = backup.saved
        # "cluster": the settings of a cluster that had no table; "table": the name of its table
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


def _included(snapshot: Snapshot) -> set[str]:
    """Return the names that the snapshot's selection includes, without its exclusions."""
    return {name for name in snapshot.selection if not name.startswith(EXCLUDED)}


def is_usable(saved: Mapping[str, Any], known: Mapping[str, Setting]) -> bool:
    """Whether the configuration that was `saved` in a backup is well-formed, and fits the `known` settings.

    Values are parsed only to see whether that raises.
    """
    try:
        for where, values in (*sections(saved["file"]), ("cluster", saved["cluster"])):
            shlex.split(values.get("via") or "")
            for key, value in values.items():
                # only the top level (`where` is "") may contain tables, and only of the known kinds
                if isinstance(value, dict) and (where or key not in TABLES):
                    return False
                # only its engine knows the type of an option
                if value is not None and key in known and not known[key].engine:
                    from_toml(known[key], value, where)
        return isinstance(saved["table"], str) and isinstance(saved["repository"], str)
    except AttributeError, KeyError, ValueError, InvalidInput:
        return False


def _match_tables(former: FormerConfig, backups: Sequence[LastBackup], host: str) -> None:
    """Find the backup of each ``[clusters.NAME]`` table, and write its engine and namespace into the table.

    The namespace has to be explicit: it defaults to the machine's name, which may differ from the old `host`.
    It comes from the table, a backup made with that table, the top of the file, or the old default, in this
    order.
    """
    for name, table in former.tables.items():
        values = former.document | table
        by_namespace = {
            backup.cluster.namespace: backup
            for backup in backups
            if backup.cluster.name == table.get("cluster", name)
            if str(values.get("engine") or "").lower() in {"", backup.cluster.engine}
        }
        recorded = (
            namespace for namespace, backup in by_namespace.items() if backup.saved.get("table") == name
        )
        default = host_name(shlex.split(table["via"]), host) if table.get("via") is not None else ""
        if namespace := table.get("namespace") or next(recorded, "") or values.get("namespace") or default:
            table["namespace"] = namespace
        if namespace in by_namespace:
            table["engine"] = by_namespace[namespace].cluster.engine
            former.backups[name] = by_namespace[namespace]


def _reconstruct(run: Execution, former: FormerConfig, backups: Sequence[LastBackup]) -> None:
    """Work out the clusters for backups that have no saved configuration, from what runs on this machine.

    A directory keeps its old path. A database gets the container or server of its name, or the only server of
    its kind. Other backups are added to `former.unplaced`.
    """
    program, containers = find_program(run)
    servers = {
        (engine, run.plugins.engine(engine).layout(server.options).format, server.name): server
        for engine, server in survey(run.plugins)
    }
    waiting = {}
    for backup in backups:
        cluster = backup.cluster
        manifest = backup.manifest
        engine = run.plugins.engine(cluster.engine)
        options = {key: value for key, value in snapshot_options(run, backup.snapshot).items() if value}
        if any(seen.table and seen.name == cluster.name for seen in containers):
            former.document["containers"] = program
            former.backups[cluster.name] = backup
        elif options and engine.layout(options).selection and manifest.member == str(HostRef()):
            # directories that were saved on the host itself, without a command prefix
            former.add(backup, {"via": "", **options})
        else:
            waiting[cluster.engine, manifest.format, cluster.name, cluster.namespace] = backup
    for key, backup in waiting.items():
        if server := _unambiguous_server(key, list(waiting), servers):
            former.add(
                backup, {"via": shlex.join(server.prefix), **server.options, **_selection_settings(backup)}
            )
            former.notes.append(f"{backup.cluster.name} is now {server.about}")
        else:
            former.unplaced.append(backup)


def _unambiguous_server(
    backup_key: tuple[str, ...],
    all_backup_keys: Sequence[tuple[str, ...]],
    servers: Mapping[tuple[str, str, str], LocalCluster],
) -> LocalCluster | None:
    """Return the only server that fits a backup, provided that no other backup fits it as well.

    All keys begin with engine, format and name. They are compared with the name first, then without it.
    """
    for length in (3, 2):
        wanted = backup_key[:length]
        fitting_backups = [key for key in all_backup_keys if key[:length] == wanted]
        fitting_servers = [server for key, server in servers.items() if key[:length] == wanted]
        if len(fitting_backups) == 1 and len(fitting_servers) == 1:
            return fitting_servers[0]
    return None


def _selection_settings(backup: LastBackup) -> dict[str, Any]:
    """Return the settings that select the same databases and tables as the backup did."""
    selected = Selection.of(backup.snapshot.selection)
    values = {
        "database": selected.databases,
        "exclude_database": selected.exclude_databases,
        "exclude_table_data": selected.exclude_table_data,
    }
    return {key: names for key, names in values.items() if names}

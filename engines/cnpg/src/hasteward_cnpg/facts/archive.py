"""Finds where a Cluster archives its WAL, and which base backups that archive holds. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import datetime

from hasteward import Json
from hasteward_cnpg.facts.files import segment_timeline
from hasteward_cnpg.facts.objects import mapping, name_of, uid_of
from hasteward_cnpg.resources import BARMAN_PLUGIN, SKIP_ARCHIVING
from hasteward_sql.postgresql import BaseBackup, parse_lsn

_CLOUD_IDENTITIES = (
    ("s3Credentials", "inheritFromIAMRole"),
    ("azureCredentials", "inheritFromAzureAD"),
    ("azureCredentials", "useDefaultAzureCredentials"),
    ("googleCredentials", "gkeEnvironment"),
)


@dataclass(frozen=True, slots=True)
class Archive:
    """The object store to which a Cluster sends its WAL and base backups."""

    #: ``spec.method`` of its Backup objects, and the key of `access` in an entry of ``externalClusters``
    method: str
    #: the configuration with which another Cluster reads the archive
    access: Json
    #: ``serverName``, the folder in the bucket
    server: str
    #: the name of the plugin's ObjectStore; "" without the plugin
    store: str = ""
    #: the ObjectStore itself, if it was read
    store_body: Json | None = field(default=None, repr=False)

    @property
    def uses_cloud_identity(self) -> bool:
        """Whether the bucket is opened by the pod's ServiceAccount instead of keys in a Secret."""
        configuration = self.access
        if self.store_body:
            configuration = self.store_body["spec"]["configuration"]
        return any(mapping(configuration.get(cloud)).get(flag) for cloud, flag in _CLOUD_IDENTITIES)

    @property
    def windows(self) -> Mapping[str, Json]:
        """The times of the first and last base backup that the ObjectStore reports, by server."""
        status = mapping(mapping(self.store_body).get("status"))
        return mapping(status.get("serverRecoveryWindow"))

    def __str__(self) -> str:
        return f"the archive in ObjectStore {self.store}" if self.store else f"the archive in {self.method}"


def archive_of(cluster: Json) -> Archive | None:
    """Return the archive that the Cluster declares, or None if it has none or archiving is switched off.

    ``serverName`` is always set explicitly, because its default depends on the Cluster that reads the
    archive.
    """
    spec = cluster["spec"]
    if mapping(cluster["metadata"].get("annotations")).get(SKIP_ARCHIVING) == "enabled":
        return None
    for plugin in spec.get("plugins") or ():
        parameters = mapping(plugin.get("parameters"))
        is_enabled_barman = plugin["name"] == BARMAN_PLUGIN and plugin.get("enabled", True)
        if is_enabled_barman and parameters.get("barmanObjectName"):
            server = parameters.get("serverName") or name_of(cluster)
            access = {"name": BARMAN_PLUGIN, "parameters": {**parameters, "serverName": server}}
            return Archive("plugin", access, server, parameters["barmanObjectName"])
    if store := mapping(spec.get("backup")).get("barmanObjectStore"):
        server = store.get("serverName") or name_of(cluster)
        return Archive("barmanObjectStore", store | {"serverName": server}, server)
    return None


def base_backups(cluster: Json, archive: Archive, objects: Iterable[Json]) -> Iterator[BaseBackup]:
    """Yield a base backup for each completed Backup in `objects` that belongs to this cluster and archive.

    A Backup whose status names another archive, major version or Cluster UID is skipped.
    """
    expected = {
        "serverName": archive.server,
        "destinationPath": archive.access.get("destinationPath"),
        "majorVersion": mapping(mapping(cluster.get("status")).get("pgDataImageInfo")).get("majorVersion"),
        "clusterUID": uid_of(cluster),
    }
    for body in objects:
        status = mapping(body.get("status"))
        # The plugin reports some of these fields under pluginMetadata.
        stated = {**mapping(status.get("pluginMetadata")), **status}
        if not _belongs_to(body, cluster, archive) or status.get("phase") != "completed":
            continue
        if not all(status.get(key) for key in ("backupId", "stoppedAt", "endWal", "beginLSN", "endLSN")):
            continue
        if any(key in stated and stated[key] != value for key, value in expected.items() if value):
            continue
        yield BaseBackup(
            name=status["backupId"],
            ended=datetime.fromisoformat(status["stoppedAt"]),
            timeline=segment_timeline(status["endWal"]),
            start=parse_lsn(status["beginLSN"]),
            stop=parse_lsn(status["endLSN"]),
        )


def without_other_servers(backups: Iterable[BaseBackup], archive: Archive) -> list[BaseBackup]:
    """Return `backups`, newest first, without the backups that the plugin made under another ``serverName``.

    The plugin's Backup objects name no server, but the ObjectStore has the time of each server's last backup.
    A backup that ended at such a time of another server is left out, and so are the backups before it, back
    to this server's last backup. A backup that is newer than all these times is kept: the plugin may have
    failed to update the ObjectStore's status.
    """
    last_backups = {
        server: datetime.fromisoformat(window["lastSuccessfulBackupTime"])
        for server, window in archive.windows.items()
        if window.get("lastSuccessfulBackupTime")
    }
    own_last = last_backups.pop(archive.server, None)
    own_backups = []
    is_own = True
    # newest first: the last backup of a server tells where the backups before it went
    for backup in sorted(backups, key=lambda backup: backup.ended, reverse=True):
        if own_last and backup.ended <= own_last:
            is_own = True
        elif backup.ended in last_backups.values():
            is_own = False
        if is_own:
            own_backups.append(backup)
    return own_backups


def first_recoverability_point(cluster: Json, archive: Archive, objects: Iterable[Json]) -> str | None:
    """Return the Cluster's ``firstRecoverabilityPoint``, or None if it is missing or describes another
    archive.

    Only a backup updates that field, so it outlasts a change of ``serverName`` or ``destinationPath``. It is
    therefore ignored if the last successful Backup in `objects` went to another archive.
    """
    status = mapping(cluster.get("status"))
    last_success = mapping(status.get("lastSuccessfulBackupByMethod")).get(archive.method)
    last_backups = [
        body
        for body in objects
        if last_success
        and _belongs_to(body, cluster, archive)
        and mapping(body.get("status")).get("stoppedAt") == last_success
    ]
    if last_backups and not any(base_backups(cluster, archive, last_backups)):
        return None
    return mapping(status.get("firstRecoverabilityPointByMethod")).get(archive.method)


def _belongs_to(backup: Json, cluster: Json, archive: Archive) -> bool:
    """Return whether a Backup object names this cluster and the archive's backup method."""
    cluster_name = mapping(backup["spec"].get("cluster")).get("name")
    method = backup["spec"].get("method") or "barmanObjectStore"
    return cluster_name == name_of(cluster) and method == archive.method


def retained_backups(backups: Iterable[BaseBackup], first: str | None) -> list[BaseBackup]:
    """Return the backups from the archive's ``firstRecoverabilityPoint`` (`first`) on, oldest first.

    Backup objects may outlive their data, so older backups are dropped. The data may also outlive its Backup
    object: if no backup ended at `first`, a nameless placeholder stands for the backups that only the archive
    knows. Without `first`, all backups are returned.
    """
    oldest_first = sorted(backups, key=lambda backup: backup.ended)
    if not first:
        return oldest_first
    first_time = datetime.fromisoformat(first)
    retained = [backup for backup in oldest_first if backup.ended >= first_time]
    if retained and retained[0].ended == first_time:
        return retained
    placeholder = BaseBackup(name="", ended=first_time, timeline=0, start=0, stop=0)
    return [placeholder, *retained]

"""Where a Cluster archives its WAL, and which base backups are there. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import datetime

from hasteward import Json
from hasteward_cnpg.facts.objects import mapping, name_of, uid_of
from hasteward_cnpg.resources import BARMAN_PLUGIN, SKIP_ARCHIVING
from hasteward_sql.postgresql.recovery.history import BaseBackup, parse_lsn

_CLOUD_IDENTITIES = (
    ("s3Credentials", "inheritFromIAMRole"),
    ("azureCredentials", "inheritFromAzureAD"),
    ("azureCredentials", "useDefaultAzureCredentials"),
    ("googleCredentials", "gkeEnvironment"),
)


@dataclass(frozen=True, slots=True)
class Archive:
    """`method` is that of its Backups, and the key of `access` in an entry of ``externalClusters``. `server`
    is the folder in the bucket, and `store` the name of the plugin's ObjectStore. `store_body` is that
    object, if it was read.
    """

    method: str
    access: Json
    server: str
    store: str = ""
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
    """The server's name is spelled out, because its default depends on the Cluster that reads."""
    spec = cluster["spec"]
    if mapping(cluster["metadata"].get("annotations")).get(SKIP_ARCHIVING) == "enabled":
        return None
    for plugin in spec.get("plugins") or ():
        given = mapping(plugin.get("parameters"))
        if plugin["name"] == BARMAN_PLUGIN and plugin.get("enabled", True) and given.get("barmanObjectName"):
            server = given.get("serverName") or name_of(cluster)
            access = {"name": BARMAN_PLUGIN, "parameters": {**given, "serverName": server}}
            return Archive("plugin", access, server, given["barmanObjectName"])
    if store := mapping(spec.get("backup")).get("barmanObjectStore"):
        server = store.get("serverName") or name_of(cluster)
        return Archive("barmanObjectStore", store | {"serverName": server}, server)
    return None


def base_backups(cluster: Json, archive: Archive, objects: Iterable[Json]) -> Iterator[BaseBackup]:
    """The completed Backups, but not those that name another archive, major version or Cluster UID."""
    expected = {
        "serverName": archive.server,
        "destinationPath": archive.access.get("destinationPath"),
        "majorVersion": mapping(mapping(cluster.get("status")).get("pgDataImageInfo")).get("majorVersion"),
        "clusterUID": uid_of(cluster),
    }
    for body in objects:
        status = mapping(body.get("status"))
        stated = {**mapping(status.get("pluginMetadata")), **status}
        if (
            _is_of(body, cluster, archive)
            and status.get("phase") == "completed"
            and all(status.get(key) for key in ("backupId", "stoppedAt", "endWal", "beginLSN", "endLSN"))
            and all(stated.get(key, value) == value for key, value in expected.items() if value)
        ):
            ended, timeline = datetime.fromisoformat(status["stoppedAt"]), int(status["endWal"][:8], 16)
            start, stop = parse_lsn(status["beginLSN"]), parse_lsn(status["endLSN"])
            yield BaseBackup(status["backupId"], ended, timeline, start, stop)


def without_other_servers(backups: Iterable[BaseBackup], archive: Archive) -> list[BaseBackup]:
    """Leave out the plugin's backups that were made under another ``serverName``.

    Its Backups name no server, but the ObjectStore has the time of each server's last backup. A backup that
    is merely newer than that time stays, because the plugin skips an update of the status that fails.
    """
    last_backups = {
        server: datetime.fromisoformat(window["lastSuccessfulBackupTime"])
        for server, window in archive.windows.items()
        if window.get("lastSuccessfulBackupTime")
    }
    own_last = last_backups.pop(archive.server, None)
    own_backups, is_own = [], True
    # newest first: the last backup of a server tells where the backups before it went
    for backup in sorted(backups, key=lambda backup: backup.ended, reverse=True):
        if own_last and backup.ended <= own_last:
            is_own = True
        elif backup.ended in last_backups.values():
            is_own = False
        if is_own:
            own_backups.append(backup)
    return own_backups


def first_point(cluster: Json, archive: Archive, objects: Iterable[Json]) -> str | None:
    """The Cluster's ``firstRecoverabilityPoint``, unless the last Backup went to another archive: only a
    backup updates it, so it outlasts a change of ``serverName`` or ``destinationPath``.
    """
    status = mapping(cluster.get("status"))
    last = mapping(status.get("lastSuccessfulBackupByMethod")).get(archive.method)
    newest = [
        body
        for body in objects
        if last and _is_of(body, cluster, archive) and mapping(body.get("status")).get("stoppedAt") == last
    ]
    if newest and not any(base_backups(cluster, archive, newest)):
        return None
    return mapping(status.get("firstRecoverabilityPointByMethod")).get(archive.method)


def _is_of(backup: Json, cluster: Json, archive: Archive) -> bool:
    name, method = mapping(backup["spec"].get("cluster")).get("name"), backup["spec"].get("method")
    return (name, method or "barmanObjectStore") == (name_of(cluster), archive.method)


def since_first(backups: Iterable[BaseBackup], first: str | None) -> list[BaseBackup]:
    """Oldest first, from the archive's ``firstRecoverabilityPoint``. Objects may outlive their backups, and
    the reverse: a backup without a name stands for those that only the archive knows.
    """
    known = sorted(backups, key=lambda backup: backup.ended)
    if not first:
        return known
    oldest = BaseBackup("", datetime.fromisoformat(first), 0, 0, 0)
    known = [backup for backup in known if backup.ended >= oldest.ended]
    return known if known and known[0].ended == oldest.ended else [oldest, *known]

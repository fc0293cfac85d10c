"""The locations and status of object stores, configured in a Cluster or through the Barman Cloud plugin."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward_lab.api.crd import install
from hasteward_lab.api.resources import CLUSTERS, DEFINITIONS, SECRETS, Resource
from hasteward_lab.postgres.instance.archive import PLUGIN
from hasteward_lab.postgres.operator.view import Object, name_of

if TYPE_CHECKING:
    from hasteward_lab.api.store import Store

OBJECT_STORES = Resource("barmancloud.cnpg.io", "v1", "objectstores", "ObjectStore", has_status=True)
BUCKET = "backups"
_IN_STATUS = ("destinationPath", "endpointURL", "endpointCA", "s3Credentials", "serverName")


def parameters(cluster: Object) -> Object:
    """Return the parameters of the Barman Cloud plugin, or {} if the Cluster does not use it."""
    for plugin in cluster["spec"].get("plugins") or []:
        if plugin.get("enabled", True) and plugin["name"] == PLUGIN:
            values: Object = plugin.get("parameters", {})
            return values
    return {}


def install_plugin(store: Store, cluster: Object) -> None:
    """Install the plugin's kind and the ObjectStore, if the lab's Cluster names one."""
    if name := parameters(cluster).get("barmanObjectName"):
        install.establish(store, name_of(store.create(DEFINITIONS, install.definition(OBJECT_STORES))))
        meta = {"name": name, "namespace": cluster["metadata"]["namespace"]}
        spec = {"configuration": {"destinationPath": f"s3://{BUCKET}/"}}
        store.create(OBJECT_STORES, {"metadata": meta, "spec": spec})


def locations(store: Store, cluster: Object) -> Object:
    """Return where a Cluster archives to (`archive`) and recovers from (`source`).

    Each location holds a `path` or an `error`. `archive` is empty if none is configured.
    """
    spec = cluster["spec"]
    name = spec.get("bootstrap", {}).get("recovery", {}).get("source")
    external: Object = next((row for row in spec.get("externalClusters", []) if row["name"] == name), {})
    source = _locate(store, cluster, external, external.get("plugin", {}).get("parameters", {}))
    return {
        "archive": _locate(store, cluster, spec.get("backup") or {}, parameters(cluster)),
        "source": source or {"error": f"missing barman object store configuration for source: {name}"},
    }


def _locate(store: Store, cluster: Object, section: Object, plugin: Object) -> Object:
    """Resolve an archive to its `path` in the object store, to an `error`, or to {} if none is configured.

    `section` is `spec.backup` or an external cluster. `plugin` holds the plugin's parameters, which win.
    """
    namespace = cluster["metadata"]["namespace"]
    configuration = section.get("barmanObjectStore")
    if name := plugin.get("barmanObjectName"):
        object_store = store.find(OBJECT_STORES, namespace, name)
        if object_store is None:
            return {"error": f'objectstores.barmancloud.cnpg.io "{name}" not found'}
        # Unlike barmanObjectStore, the plugin never takes the external cluster's name for the server's.
        configuration = object_store["spec"]["configuration"]
        server = plugin.get("serverName")
    elif configuration:
        server = configuration.get("serverName") or section.get("name")
    else:
        return {}
    for key in configuration.get("s3Credentials", {}).values():
        if isinstance(key, dict) and not store.find(SECRETS, namespace, key["name"]):
            return {"error": f'while getting secret {key["name"]}: secrets "{key["name"]}" not found'}
    bucket = configuration["destinationPath"].split("://")[-1].strip("/")
    return {"path": f"{bucket}/{server or name_of(cluster)}"}


def backup_status(cluster: Object, method: str, info: Object) -> Object:
    """Return the status fields of a completed Backup, from the catalog entry `info`."""
    status = {
        "backupId": info["backup_id"],
        "backupName": f"backup-{info['backup_id'].replace('T', '')}",
        "startedAt": _truncate_to_seconds(info["begin_time_iso"]),
        "stoppedAt": _truncate_to_seconds(info["end_time_iso"]),
        "beginWal": info["begin_wal"],
        "endWal": info["end_wal"],
        "beginLSN": info["begin_xlog"],
        "endLSN": info["end_xlog"],
        "majorVersion": cluster["status"]["pgDataImageInfo"]["majorVersion"],
    }
    if method == "plugin":
        metadata = {"clusterUID": cluster["metadata"]["uid"], "timeline": str(info["timeline"])}
        return status | {"online": True, "pluginMetadata": metadata | {"name": PLUGIN, "pluginName": PLUGIN}}
    configuration = {"serverName": name_of(cluster), **cluster["spec"]["backup"]["barmanObjectStore"]}
    return status | {key: configuration[key] for key in _IN_STATUS if key in configuration}


def publish_window(store: Store, cluster: Object, method: str, catalog: list[Object]) -> None:
    """Write when the first and last base backup ended. The plugin writes only to its ObjectStore."""
    first = _truncate_to_seconds(catalog[0]["end_time_iso"])
    last = _truncate_to_seconds(catalog[-1]["end_time_iso"])
    namespace = cluster["metadata"]["namespace"]
    plugin = parameters(cluster)

    def in_store(item: Object) -> None:
        windows = item.setdefault("status", {}).setdefault("serverRecoveryWindow", {})
        server = plugin.get("serverName") or name_of(cluster)
        windows[server] = {"firstRecoverabilityPoint": first, "lastSuccessfulBackupTime": last}

    def in_cluster(item: Object) -> None:
        for key, time in (("firstRecoverabilityPoint", first), ("lastSuccessfulBackup", last)):
            item["status"] |= {key: time, f"{key}ByMethod": {method: time}}

    if method == "plugin":
        store.modify(OBJECT_STORES, namespace, plugin["barmanObjectName"], in_store)
    else:
        store.modify(CLUSTERS, namespace, name_of(cluster), in_cluster)


def _truncate_to_seconds(time: str) -> str:
    return f"{time[:19]}Z"

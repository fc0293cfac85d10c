"""Test helpers for a lab whose Cluster has a WAL archive and a base backup."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from hasteward_lab.lab import Lab
from hasteward_lab.postgres.instance.archive import PLUGIN
from hasteward_lab.postgres.objects import API_VERSION, Object, merge
from hasteward_lab.postgres.operator.stores import BUCKET, parameters
from hasteward_lab.state import LabError

_IN_CLUSTER = {"backup": {"barmanObjectStore": {"destinationPath": f"s3://{BUCKET}/"}}}
_PLUGIN = {"plugins": [{"name": PLUGIN, "isWALArchiver": True, "parameters": {"barmanObjectName": "store"}}]}


@contextmanager
def archived_lab(*, plugin: bool = False, spec: Object | None = None, **more: Any) -> Iterator[Lab]:
    """Start a lab whose Cluster has a WAL archive and a base backup.

    `plugin` selects the Barman Cloud plugin instead of the built-in `barmanObjectStore`. `more` is passed to
    `Lab.up`; the default is one member.
    """
    options: Object = {"members": 1, "volume_size": "512Mi", **more}
    with Lab.up(spec=merge(_PLUGIN if plugin else _IN_CLUSTER, spec or {}), **options) as lab:
        base_backup(lab)
        yield lab


def archive_folder(lab: Lab) -> Path:
    """Return the host path of the Cluster's archive, which holds `wals/NAME` and `base/ID/`."""
    return lab.state.object_store / BUCKET / lab.cluster


def base_backup(lab: Lab, target: str = "primary") -> Object:
    """Have the operator take a base backup, and return the Backup's status."""
    spec: Object = {"cluster": {"name": lab.cluster}, "target": target, "method": "barmanObjectStore"}
    if parameters(lab.cluster_object()):
        spec |= {"method": "plugin", "pluginConfiguration": {"name": PLUGIN}}
    path = f"/apis/{API_VERSION}/namespaces/{lab.namespace}/backups"
    body = {"apiVersion": API_VERSION, "kind": "Backup", "metadata": {"generateName": "base-"}, "spec": spec}
    name = lab.client.call("POST", path, body)["metadata"]["name"]

    def status() -> Object:
        return dict(lab.client.call("GET", f"{path}/{name}").get("status", {}))

    lab.wait(lambda: status().get("phase") in {"completed", "failed"}, 120)
    if "error" in status():
        raise LabError(f"the base backup failed: {status()['error']}")
    return status()


def switch_wal(lab: Lab) -> Path:
    """Finish the primary's WAL segment, wait until it is archived, and return the archived file."""
    name = lab.psql(lab.primary, "SELECT pg_walfile_name(pg_switch_wal() - 1)")
    path = archive_folder(lab) / "wals" / name
    lab.wait(path.exists, 90)
    return path

"""The operator's admission webhooks. They fail closed: while it is down, its objects cannot be written."""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import partial
from typing import TYPE_CHECKING

from hasteward_lab.api.errors import ApiError, cause, invalid
from hasteward_lab.api.resources import BACKUPS, CLUSTERS, SCHEDULED_BACKUPS

if TYPE_CHECKING:
    from hasteward_lab.api.resources import Resource
    from hasteward_lab.parts import Webhook
    from hasteward_lab.postgres.operator.view import Object

_TARGETS = {"targetTime", "targetLSN", "targetXID", "targetName", "targetImmediate"}
#: fixed as well, but the operator itself writes these values into the spec
_DEFAULTED = {"archive_mode": "on", "logging_collector": "on", "shared_preload_libraries": ""}
_FIXED = re.compile(
    r"archive_(cleanup_)?command|hot_standby|listen_addresses|port|primary_\w+|recovery_(target|end|min)\w*"
    r"|restore_command|ssl|synchronous_standby_names|temp_tablespaces|unix_socket_\w+|cluster_name"
)


class Admission:
    """The webhooks that every write must pass, even of an annotation. Status writes are exempt."""

    def __init__(self) -> None:
        self.up = True

    def webhooks(self) -> dict[Resource, Webhook]:
        """Return a webhook for each of the operator's kinds."""
        kinds = (CLUSTERS, BACKUPS, SCHEDULED_BACKUPS)
        return {resource: partial(self._admit, resource.kind.lower()) for resource in kinds}

    def _admit(self, kind: str, new: Object, _old: Object | None) -> None:
        """Reject any write while the operator is down, and an invalid Cluster with `bootstrap.recovery`."""
        if not self.up:
            raise ApiError(
                500,
                f'Internal error occurred: failed calling webhook "m{kind}.cnpg.io": failed to call webhook:'
                f' Post "https://cnpg-webhook-service.cnpg-system.svc:443/mutate-postgresql-cnpg-io-v1-{kind}'
                '?timeout=10s": no endpoints available for service "cnpg-webhook-service"',
            )
        recovers = "recovery" in new.get("spec", {}).get("bootstrap", {})
        if not recovers:
            return
        causes = [cause(field, message) for field, message in _validation_errors(new)]
        if causes:
            raise invalid("Cluster", CLUSTERS.group, new["metadata"]["name"], causes)


def _validation_errors(cluster: Object) -> Iterator[tuple[str, str]]:
    """Yield the field and message of each validation error in a Cluster with `bootstrap.recovery`."""
    spec = cluster["spec"]
    field = "spec.bootstrap.recovery"
    recovery = spec["bootstrap"]["recovery"]
    source = recovery.get("source")
    target = recovery.get("recoveryTarget", {})
    if not re.fullmatch(r"[a-z]([-a-z0-9]{0,48}[a-z0-9])?", cluster["metadata"]["name"]):
        yield "metadata.name", "cluster name must be a valid DNS label of at most 50 characters"
    if source and source not in [row["name"] for row in spec.get("externalClusters", [])]:
        yield f"{field}.source", f"External cluster {source} not found"
    if len(_TARGETS & set(target)) > 1:
        yield f"{field}.recoveryTarget", "Recovery target options are mutually exclusive"
    if (_TARGETS - {"targetTime", "targetLSN"}) & set(target) and not target.get("backupID"):
        yield f"{field}.recoveryTarget", "BackupID is missing"
    if not re.fullmatch(r"|latest|[1-9]\d*", target.get("targetTLI", "")):
        yield f"{field}.recoveryTarget.targetTLI", "must be 'latest' or a positive integer"
    for name, value in spec.get("postgresql", {}).get("parameters", {}).items():
        if _FIXED.fullmatch(name) or value != _DEFAULTED.get(name, value):
            yield f"spec.postgresql.parameters.{name}", "Can't set fixed configuration parameter"

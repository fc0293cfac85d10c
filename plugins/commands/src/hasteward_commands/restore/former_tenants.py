"""Keep a DatabaseRestore from the backups of an earlier namespace of the same name, which may be others'."""

from __future__ import annotations

import re
from datetime import datetime
from typing import TYPE_CHECKING

from hasteward.domain.errors import Refused
from hasteward.domain.hosts.container import LABEL_PREFIX
from hasteward.domain.suggestion import Hint, kubectl
from hasteward.ports.kubernetes import NAMESPACES, ApiNotFound

if TYPE_CHECKING:
    from hasteward.domain.snapshots.listing import Snapshot
    from hasteward.ports.kubernetes import Kubernetes

#: On a Namespace, which tenants cannot edit, this names the namespaces that get its predecessor's backups.
_CONSENT = f"{LABEL_PREFIX}restore-to"


def require_present_tenant(api: Kubernetes, source: str, target: str, snapshot: Snapshot) -> None:
    """Raise Refused if `snapshot` is older than its namespace `source`, unless `target` may have it."""
    try:
        metadata = api.get(NAMESPACES, "", source)["metadata"]
    except ApiNotFound:
        return  # The operator has authorized the source, and nobody has taken its name since.
    allowed = re.split(r"[\s,]+", (metadata.get("annotations") or {}).get(_CONSENT, ""))
    if snapshot.time >= datetime.fromisoformat(metadata["creationTimestamp"]) or target in allowed:
        return
    annotate = kubectl(f"annotate namespace {source} {_CONSENT}={target}")
    raise Refused(
        f"the backup is older than the namespace {source}, so it may be that of an earlier tenant",
        hint=Hint("if it is yours, an administrator can allow it: ", annotate),
        code="object.former_tenant",
    )

"""The nodes of a lab. All pods run on this machine.

Of a node's resources, the scheduler counts only ``ephemeral-storage``. A patch of its status changes that.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward_lab.api.resources import NODES

if TYPE_CHECKING:
    from hasteward_lab.api.store import Store


def add_nodes(store: Store, count: int) -> None:
    """Create `node-1` to `node-<count>`, unless they exist."""
    for number in range(1, count + 1):
        name = f"node-{number}"
        if store.find(NODES, "", name) is None:
            conditions = [{"type": "Ready", "status": "True", "reason": "KubeletReady"}]
            meta = {"name": name, "labels": {"kubernetes.io/hostname": name}}
            status = {"conditions": conditions, "allocatable": {"ephemeral-storage": "1Pi"}}
            store.create(NODES, {"metadata": meta, "status": status}, status=True)

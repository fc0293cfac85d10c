"""Deletion of PVCs after a StatefulSet scales down."""

from __future__ import annotations

from hasteward_lab.api.resources import CLAIMS
from hasteward_lab.api.store import Store
from hasteward_lab.controllers.stateful import StatefulSets


def test_a_pvc_without_a_hyphen_is_left_alone() -> None:
    store = Store()
    for name in ("cache", "data-web-0", "data-web-1"):
        store.create(CLAIMS, {"metadata": {"namespace": "db", "name": name}})
    spec = {
        "persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"},
        "volumeClaimTemplates": [{"metadata": {"name": "data"}}],
    }
    stateful_set = {"metadata": {"namespace": "db", "name": "web"}, "spec": spec}
    StatefulSets(store)._delete_scaled_claims(stateful_set, ordinals=[0], pods={})
    assert [pvc["metadata"]["name"] for pvc in store.listing(CLAIMS)] == ["cache", "data-web-0"]

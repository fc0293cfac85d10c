"""NetworkPolicies. Only deny-all policies, for both ingress and egress, are enforced."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward_lab.api.resources import PODS, POLICIES

if TYPE_CHECKING:
    from hasteward_lab.api.store import Store


def closed(store: Store) -> set[str]:
    """Return the names of the pods that a deny-all NetworkPolicy selects."""
    isolated: set[str] = set()
    for policy in store.listing(POLICIES):
        spec = policy["spec"]
        covers_both_directions = set(spec.get("policyTypes", ())) == {"Ingress", "Egress"}
        if not covers_both_directions or spec.get("ingress") or spec.get("egress"):
            continue
        selector = spec["podSelector"].get("matchLabels", {}).items()
        for pod in store.listing(PODS, policy["metadata"]["namespace"]):
            if selector <= pod["metadata"].get("labels", {}).items():
                isolated.add(pod["metadata"]["name"])
    return isolated

"""NetworkPolicies. Only deny-all policies, for both ingress and egress, are enforced."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward_lab.api.resources import PODS, POLICIES

if TYPE_CHECKING:
    from hasteward_lab.api.store import Store


def closed(store: Store) -> set[str]:
    """The names of the pods that a deny-all policy selects."""
    found: set[str] = set()
    for policy in store.listing(POLICIES):
        spec = policy["spec"]
        both = set(spec.get("policyTypes", ())) == {"Ingress", "Egress"}
        if not both or spec.get("ingress") or spec.get("egress"):
            continue
        wanted = spec["podSelector"].get("matchLabels", {}).items()
        for pod in store.listing(PODS, policy["metadata"]["namespace"]):
            if wanted <= pod["metadata"].get("labels", {}).items():
                found.add(pod["metadata"]["name"])
    return found

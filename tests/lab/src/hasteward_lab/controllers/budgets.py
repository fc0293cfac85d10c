"""PodDisruptionBudgets: computes how many disruptions each allows."""

from __future__ import annotations

import math
from typing import Any

from hasteward_lab.api.resources import BUDGETS, PODS
from hasteward_lab.controllers.base import Controller
from hasteward_lab.kubelet.status import is_ready

Object = dict[str, Any]


class Budgets(Controller):
    """The disruption controller."""

    watches = (BUDGETS, PODS)

    def reconcile(self) -> None:
        """Update the status of every budget."""
        for budget in self.store.listing(BUDGETS):
            meta, spec = budget["metadata"], budget.get("spec", {})
            selector = ((spec.get("selector") or {}).get("matchLabels") or {}).items()
            pods = self.store.listing(PODS, meta["namespace"])
            selected = [pod for pod in pods if selector <= (pod["metadata"].get("labels") or {}).items()]
            healthy = sum(is_ready(pod) and "deletionTimestamp" not in pod["metadata"] for pod in selected)
            self._write_status(budget, len(selected), healthy, _min_available(spec, len(selected)))

    def _write_status(self, budget: Object, expected: int, healthy: int, min_available: int) -> None:
        """Write a PodDisruptionBudget's pod counts and allowed disruptions to its status."""
        meta = budget["metadata"]
        status = {
            "observedGeneration": meta.get("generation", 1),
            "expectedPods": expected,
            "currentHealthy": healthy,
            "desiredHealthy": min_available,
            "disruptionsAllowed": max(healthy - min_available, 0) if expected else 0,
        }

        def change(item: Object) -> None:
            item.setdefault("status", {}).update(status)

        self.store.modify(BUDGETS, meta["namespace"], meta["name"], change)


def _min_available(spec: Object, expected: int) -> int:
    """Return the number of pods that must stay available, out of `expected` pods."""
    if "maxUnavailable" in spec:
        return max(expected - _pod_count(spec["maxUnavailable"], expected), 0)
    return _pod_count(spec.get("minAvailable", 1), expected)


def _pod_count(value: int | str, expected: int) -> int:
    """Convert a number, or a percentage of `expected`, to a pod count. Kubernetes rounds percentages up."""
    text = str(value)
    if text.endswith("%"):
        return math.ceil(expected * int(text[:-1]) / 100)
    return int(text)

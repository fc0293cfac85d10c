"""The conditions of a MariaDB, with the operator's reasons and messages."""

from __future__ import annotations

from typing import Any

from hasteward_lab.api.store import now

Object = dict[str, Any]


def set_condition(status: Object, kind: str, value: str, reason: str, message: str) -> None:
    """Set a condition. `lastTransitionTime` changes only if the value changes."""
    rows = status.setdefault("conditions", [])
    row = {"type": kind, "status": value, "reason": reason, "message": message}
    for index, old in enumerate(rows):
        if old["type"] == kind:
            moment = old["lastTransitionTime"] if old["status"] == value else now()
            rows[index] = {**row, "lastTransitionTime": moment}
            return
    rows.append({**row, "lastTransitionTime": now()})


def galera_ready(status: Object) -> None:
    """Mark the cluster as healthy, which ends recovery."""
    set_condition(status, "GaleraReady", "True", "GaleraReady", "Galera ready")
    set_condition(status, "GaleraConfigured", "True", "GaleraConfigured", "Galera configured")


def latch(status: Object) -> None:
    """Set GaleraReady=False, which keeps the operator in recovery until it is cleared."""
    set_condition(status, "GaleraReady", "False", "GaleraNotReady", "Galera not ready")
    set_condition(status, "Ready", "False", "GaleraNotReady", "Galera not ready")


def ready(status: Object, value: str, reason: str, message: str) -> None:
    """Set the Ready condition, which `kubectl get mariadb` shows."""
    set_condition(status, "Ready", value, reason, message)

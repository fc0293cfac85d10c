"""Synchronous replication settings, and the status for quorum failover."""

from __future__ import annotations

from typing import Any


def standbys(cluster: dict[str, Any]) -> tuple[str, int, list[str]]:
    """Return the method, required number and names of the synchronous standbys.

    The list of names is empty if synchronous replication is off or there is no standby.
    """
    options = cluster.get("spec", {}).get("postgresql", {}).get("synchronous") or {}
    status = cluster.get("status", {})
    if not options:
        return "", 0, []
    members = [name for name in status.get("instanceNames", []) if name != status.get("currentPrimary")]
    if options.get("dataDurability", "required") == "preferred":
        healthy = status.get("instancesStatus", {}).get("healthy", [])
        members = [name for name in members if name in healthy]
    members = members[: options.get("maxStandbyNamesFromCluster", len(members))]
    names = [*options.get("standbyNamesPre", []), *members, *options.get("standbyNamesPost", [])]
    number = int(options.get("number", 1))
    if options.get("dataDurability") == "preferred":
        # With `preferred` durability, require no more standbys than are available.
        number = min(number, len(names))
    return str(options.get("method", "any")).upper(), number, names


def setting(cluster: dict[str, Any]) -> str:
    """Return the value of synchronous_standby_names, such as `ANY 1 ("pg-2","pg-3")`."""
    method, number, names = standbys(cluster)
    if not names or not number:
        return ""
    quoted = ",".join(f'"{name}"' for name in names)
    return f"{method} {number} ({quoted})"


def quorum(cluster: dict[str, Any]) -> dict[str, Any] | None:
    """Return the FailoverQuorum status that the primary reports, or None if quorum failover is off."""
    options = cluster.get("spec", {}).get("postgresql", {}).get("synchronous") or {}
    if not options.get("failoverQuorum"):
        return None
    method, number, names = standbys(cluster)
    primary = cluster.get("status", {}).get("currentPrimary", "")
    return {"method": method, "primary": primary, "standbyNumber": number, "standbyNames": names}

"""Discovers clusters. A MariaDB may also be a single server, or use another kind of replication."""

from __future__ import annotations

import shlex
from dataclasses import replace

from hasteward import EngineContext, FoundCluster, InvalidInput, Json, Reading, list_clusters
from hasteward_galera.facts.objects import is_galera, mapping, name_of
from hasteward_galera.resources import CONTAINER, MARIADBS


def discover(context: EngineContext, namespace: str) -> Reading[tuple[FoundCluster, ...]]:
    """The clusters in `namespace`, or all for "". A MariaDB without Galera is listed as foreign."""
    return list_clusters(context, MARIADBS, namespace, _found)


def _found(body: Json) -> FoundCluster:
    found = FoundCluster.of("galera", MARIADBS, body)
    if is_galera(body):
        return found
    problem = f"it does not use Galera, so the engine standalone backs it up: {_backup_command(body)}"
    return replace(found, problem=problem, foreign=True)


def without_galera(body: Json) -> InvalidInput:
    """The error for a MariaDB that is no Galera cluster."""
    return InvalidInput(
        f"MariaDB {body['metadata']['namespace']}/{name_of(body)} is not a Galera cluster"
        " (spec.galera.enabled is not set), so the engine standalone backs it up",
        hint=_backup_command(body),
        code="cluster.not_understood",
    )


def _backup_command(body: Json) -> str:
    name, spec = name_of(body), mapping(body.get("spec"))
    # the name alone means pod 0, which may be a replica
    primary = mapping(body.get("status")).get("currentPrimary") if spec.get("replication") else None
    words = ["hasteward", "backup", "-e", "standalone", "-n", body["metadata"]["namespace"]]
    words += ["-c", primary or name, "--db-type", "mariadb", "--container", CONTAINER]
    if not spec.get("rootEmptyPassword"):
        secret = mapping(spec.get("rootPasswordSecretKeyRef"))
        words += ["--secret-name", secret.get("name") or f"{name}-root"]
        words += ["--secret-key", secret.get("key") or "password"]
    return shlex.join(map(str, words))

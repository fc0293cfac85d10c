"""Inputs of a repair plan besides the evidence: UIDs, images, Secrets, free space. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from hasteward import Reading
from hasteward_cnpg.facts.objects import HelperFacts, mapping, name_of
from hasteward_cnpg.resources import OPERATOR_VERSION, TABLESPACE_MOUNT

_VERSION = re.compile(r"(\d+)\.(\d+)")
Version = tuple[int, int]


@dataclass(frozen=True, slots=True)
class FreeSpace:
    """Free bytes on the data volume and on the WAL volume, which are often the same volume."""

    data: int
    wal: int


@dataclass(frozen=True, slots=True)
class MemberInputs:
    """What a repair plan needs to know about one member.

    `pod` and `claim` are the UIDs of its pod and PVC, "" if missing. `active` is set if its pod is ready and
    not being deleted. `helper` is None if no image is known.
    """

    pod: str
    claim: str
    active: bool
    helper: HelperFacts | None
    free_space: Reading[FreeSpace]


@dataclass(frozen=True, slots=True)
class RepairInputs:
    """What a repair plan needs to know about a cluster. `version` is the operator's, None if unknown."""

    run: str
    members: Mapping[str, MemberInputs]
    version: Version | None
    tablespaces: tuple[str, ...]
    ca_secret: str
    replication_secret: str

    def all_others_active(self, name: str) -> bool:
        """Return whether all members except `name` have a ready pod; otherwise the operator creates no
        pod.
        """
        return all(member.active for other, member in self.members.items() if other != name)


def parse_repair_inputs(
    run: str, cluster: Mapping[str, Any], members: Mapping[str, MemberInputs]
) -> RepairInputs:
    """Return the repair inputs with the Cluster's tablespace directories and TLS Secrets.

    A Secret that the status does not name gets the operator's default name. The operator's version is not in
    the Cluster object, so it is left unknown.
    """
    name = name_of(cluster)
    certificates = mapping(mapping(cluster.get("status")).get("certificates"))
    tablespaces = mapping(cluster.get("spec")).get("tablespaces") or ()
    return RepairInputs(
        run=run,
        members=members,
        version=None,
        tablespaces=tuple(f"{TABLESPACE_MOUNT}/{mapping(row).get('name')}/data" for row in tablespaces),
        ca_secret=str(certificates.get("serverCASecret") or f"{name}-ca"),
        replication_secret=str(certificates.get("replicationTLSSecret") or f"{name}-replication"),
    )


def oldest_operator_version(pods: Mapping[str, Mapping[str, Any]]) -> Version | None:
    """Return the lowest operator version (major, minor) that created one of `pods`, or None if unknown."""
    versions = []
    for pod in pods.values():
        annotations = mapping(mapping(pod.get("metadata")).get("annotations"))
        match = _VERSION.match(str(annotations.get(OPERATOR_VERSION) or ""))
        if match:
            versions.append((int(match[1]), int(match[2])))
    return min(versions, default=None)

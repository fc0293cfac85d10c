"""Measures the free space on the members' volumes, and finds the volumes that cannot be enlarged."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from dataclasses import replace

from hasteward import (
    ClusterRef,
    EngineContext,
    HastewardError,
    PodRef,
    Question,
    capture_each,
)
from hasteward_cnpg.collect.clusters import data_claims
from hasteward_cnpg.evidence.cluster import Evidence, MemberEvidence
from hasteward_cnpg.evidence.volumes import VolumeFacts
from hasteward_cnpg.facts.capacity import nearly_full, parse_volume_facts
from hasteward_cnpg.facts.names import claim_of
from hasteward_cnpg.facts.objects import mapping, name_of
from hasteward_cnpg.resources import DATA_DIRECTORY, STORAGE_CLASSES, TABLESPACE_MOUNT

#: $1 data directory if PGDATA is not set, $2 the mount point of tablespaces. Writes nothing; file systems
#: that do not count inodes report none.
_MEASURE_SCRIPT = r"""
d=${PGDATA:-$1}
for t in "$2"/*/data; do [ ! -d "$t" ] || set -- "$@" "$t"; done
shift 2
df -Pk "$d" "$d/pg_wal/." "$@" || exit
for t in "$d" "$d/pg_wal/." "$@"; do
  echo @@
  if [ ! -w "$t" ]; then echo "it is read-only"; continue; fi
  case $(stat -f -c '%T %c %d' "$t" 2>/dev/null) in
    fuse* | *' 0 0') ;;
    *' 0') echo "it has no free inode" ;;
  esac
done
"""


def capacity_of_each(context: EngineContext, pods: Sequence[PodRef]) -> dict[str, tuple[VolumeFacts, ...]]:
    """Return the size and free space of the pods' volumes, by pod name. A pod that fails twice is omitted."""
    volumes = _measure_volumes(context, pods)
    # Retry, so that a full volume is not overlooked because one answer was lost.
    unanswered = [pod for pod in pods if pod.name not in volumes]
    return volumes | _measure_volumes(context, unanswered)


def _measure_volumes(context: EngineContext, pods: Sequence[PodRef]) -> dict[str, tuple[VolumeFacts, ...]]:
    """Run `df` in each pod and return the volumes by pod name, omitting pods without a valid answer."""
    argv = ["env", "LC_ALL=C", "sh", "-c", _MEASURE_SCRIPT, "sh", DATA_DIRECTORY, TABLESPACE_MOUNT]
    answers = capture_each(context, [Question(pod, argv) for pod in pods])
    volumes = {}
    for pod, answer in zip(pods, answers, strict=True):
        if isinstance(answer, HastewardError) or answer.exit_status != 0:
            continue
        with contextlib.suppress(ValueError):
            volumes[pod.name] = parse_volume_facts(answer.stdout.decode("utf-8", "replace"))
    return volumes


def with_fixed_volumes(context: EngineContext, cluster: ClusterRef, evidence: Evidence) -> Evidence:
    """Add to the evidence which volumes cannot be enlarged, if any member may be short of space."""
    if not any(_may_lack_space(member) for member in evidence.members):
        return evidence
    fixed_pvcs = unexpandable_pvcs(context, cluster)
    members = []
    for member in evidence.members:
        spec_fields = set(member.full) | {volume.field for volume in member.volumes}
        fixed_fields = frozenset(field for field in spec_fields if claim_of(member.name, field) in fixed_pvcs)
        members.append(replace(member, fixed=fixed_fields))
    return replace(evidence, members=tuple(members))


def _may_lack_space(member: MemberEvidence) -> bool:
    if member.full or member.failed_write:
        return True
    return any(nearly_full(volume) for volume in member.volumes)


def unexpandable_pvcs(context: EngineContext, cluster: ClusterRef) -> set[str]:
    """Return the names of the PVCs whose StorageClass is known not to allow expansion.

    A StorageClass that may not be read is skipped: a namespaced Role cannot grant that privilege.
    """
    api = context.kubernetes
    pvcs_by_class: dict[str, set[str]] = {}
    fixed_pvcs: set[str] = set()
    with contextlib.suppress(HastewardError):
        for pvc in data_claims(context, cluster):
            storage_class = mapping(pvc.get("spec")).get("storageClassName")
            if storage_class:
                pvcs_by_class.setdefault(storage_class, set()).add(name_of(pvc))
        for storage_class, pvc_names in pvcs_by_class.items():
            may_read = api.may("get", STORAGE_CLASSES, "", name=storage_class)
            if may_read and not api.get(STORAGE_CLASSES, "", storage_class).get("allowVolumeExpansion"):
                fixed_pvcs |= pvc_names
    return fixed_pvcs

"""Free disk space of a member's container."""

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
from hasteward_cnpg.evidence import Evidence, MemberEvidence
from hasteward_cnpg.evidence.volumes import VolumeFacts
from hasteward_cnpg.facts.capacity import nearly_full, parse_volume_facts
from hasteward_cnpg.facts.names import claim_of
from hasteward_cnpg.facts.objects import mapping, name_of
from hasteward_cnpg.resources import DATA_DIRECTORY, STORAGE_CLASSES, TABLESPACE_MOUNT

#: $1 data directory if PGDATA is not set, $2 the mount point of tablespaces. Writes nothing; file systems
#: that do not count inodes report none.
_ALL = r"""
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
    """The volumes of running members. Members that do not answer twice are left out."""
    found = _ask(context, pods)
    # a full volume must not be overlooked because one answer was lost
    return found | _ask(context, [pod for pod in pods if pod.name not in found])


def _ask(context: EngineContext, pods: Sequence[PodRef]) -> dict[str, tuple[VolumeFacts, ...]]:
    argv = ["env", "LC_ALL=C", "sh", "-c", _ALL, "sh", DATA_DIRECTORY, TABLESPACE_MOUNT]
    answers = capture_each(context, [Question(pod, argv) for pod in pods])
    found = {}
    for pod, answer in zip(pods, answers, strict=True):
        if isinstance(answer, HastewardError) or answer.exit_status != 0:
            continue
        with contextlib.suppress(ValueError):
            found[pod.name] = parse_volume_facts(answer.stdout.decode("utf-8", "replace"))
    return found


def with_fixed_volumes(context: EngineContext, cluster: ClusterRef, evidence: Evidence) -> Evidence:
    """Add which volumes cannot be enlarged, if a member is short of space."""
    if not any(
        one.full or one.failed_write or any(map(nearly_full, one.volumes)) for one in evidence.members
    ):
        return evidence
    claims = fixed_claims(context, cluster)

    def fixed(member: MemberEvidence) -> frozenset[str]:
        fields = {*member.full, *(volume.field for volume in member.volumes)}
        return frozenset(field for field in fields if claim_of(member.name, field) in claims)

    return replace(evidence, members=tuple(replace(one, fixed=fixed(one)) for one in evidence.members))


def fixed_claims(context: EngineContext, cluster: ClusterRef) -> set[str]:
    """The claims whose storage class is known not to enlarge them. The roles of a namespace cannot grant the
    right to read a class.
    """
    api = context.kubernetes
    by_class: dict[str, set[str]] = {}
    fixed: set[str] = set()
    with contextlib.suppress(HastewardError):
        for claim in data_claims(context, cluster):
            if name := mapping(claim.get("spec")).get("storageClassName"):
                by_class.setdefault(name, set()).add(name_of(claim))
        for name, claims in by_class.items():
            readable = api.may("get", STORAGE_CLASSES, "", name=name)
            if readable and not api.get(STORAGE_CLASSES, "", name).get("allowVolumeExpansion"):
                fixed |= claims
    return fixed

"""The snapshots in which restores keep the replaced data, on the volume of the member that was leading."""

from __future__ import annotations

import re
from dataclasses import replace

from hasteward import (
    ClusterRef,
    EngineContext,
    KeptData,
    KeptKind,
    Known,
    PodRef,
    Restores,
    RunFailed,
    Suggestion,
    require_listed,
    restores_on_lease,
)
from hasteward_vault.collect.scripts import ask_server
from hasteward_vault.collect.triage import collect
from hasteward_vault.diagnose.advice import way_back_command
from hasteward_vault.facts.shell import FORGET
from hasteward_vault.resources import KEPT_PREFIX, pod_of

#: an entry of `MemberEvidence.kept`, unless a person has named the file
_FILE = re.compile(
    rf"(?P<path>/.*/{KEPT_PREFIX}(?P<job>\d+T\d+Z)(-(?P<run>[0-9a-f]{{16}}))?\.snap(?P<part>\.part)?)"
    r" \((?P<size>\d+) bytes\)"
)


def find_kept(context: EngineContext, cluster: ClusterRef) -> dict[KeptData, PodRef]:
    """Return the snapshots of replaced data that restores have kept, each with the pod that has it.

    They are named ``MEMBER:PATH``. Raises RunFailed if a volume cannot be read.
    """
    evidence = collect(context, cluster)
    kept = {}
    restores = restores_on_lease(context, cluster)
    runs = {entry.when: entry.run for entry in reversed(restores.entries)}
    for member in evidence.members:
        if not isinstance(member.volume, Known):
            raise RunFailed(
                f"the volume of {member.name} cannot be read, so its pre-restore copies cannot be listed",
                hint=Suggestion("triage", cluster.flags),
                code="vault.ask",
            )
        for description in member.kept:
            file = _FILE.fullmatch(description)
            if file is None:
                continue
            name = f"{member.name}:{file['path']}"
            run = file["run"] or runs.get(file["job"], "")
            kind = KeptKind.LEFTOVER if file["part"] else KeptKind.REPLACED
            way_back = "" if file["part"] else way_back_command(cluster, evidence, member.name, file["path"])
            size = int(file["size"])
            data = KeptData(name, f"cluster {cluster.name}", run, file["job"], kind, size, way_back=way_back)
            kept[data] = pod_of(cluster, member.name, evidence.stateful_set.container)
    restores = replace(restores, undoable=frozenset(data.run for data in kept if data.way_back))
    return {_with_history(data, restores): pod for data, pod in kept.items()}


def _with_history(data: KeptData, restores: Restores) -> KeptData:
    """Return `data` without its way back if a second try has kept it, as that may be the backup's data."""
    is_retry = bool(restores.earlier(data.run).tries)
    return replace(data, way_back="" if is_retry else data.way_back, caution=restores.caution(data.run))


def kept_by_first_try(context: EngineContext, cluster: ClusterRef) -> tuple[str, ...]:
    """Name the snapshot from before the first try of this restore, for its result; none after one try."""
    names = {data.run: data.name for data in find_kept(context, cluster) if data.kind is KeptKind.REPLACED}
    restores = replace(restores_on_lease(context, cluster), undoable=frozenset(names))
    tries = restores.earlier(context.run.id).tries
    return tuple(f"{names[run]} (the data from before the first try)" for run in tries[-1:])


def discard(context: EngineContext, cluster: ClusterRef, chosen: tuple[KeptData, ...]) -> None:
    """Delete the chosen kept snapshots. If one of them no longer exists, none is deleted."""
    kept = find_kept(context, cluster)
    require_listed(chosen, kept)
    for data in chosen:
        _, _, path = data.name.partition(":")
        delete_file(context, kept[data], path)


def delete_file(context: EngineContext, pod: PodRef, path: str) -> None:
    """Delete a kept snapshot."""
    context.check_lease()
    ask_server(context, pod, FORGET, path)

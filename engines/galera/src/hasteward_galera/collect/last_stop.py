"""Reads where the members stopped, while their restarted servers wait for a Primary component."""

from __future__ import annotations

import contextlib
from dataclasses import replace

from hasteward import (
    Captured,
    ClusterRef,
    EngineContext,
    HastewardError,
    Known,
    Question,
    capture_each,
    short,
    split_answers,
)
from hasteward_galera.analyse.components import components, server_of
from hasteward_galera.analyse.last_stop import LastStopProof, flagged_member, stopped_last
from hasteward_galera.evidence import Evidence, LastStop, MemberEvidence
from hasteward_galera.facts.helpers import RECOVERY_KIB
from hasteward_galera.facts.last_stop import WAITING_FILES, parse_last_stop, with_waiting_files
from hasteward_galera.facts.volumes import script
from hasteward_galera.resources import DATA, pod_of

#: A server that waits logs a few lines each second at most.
_LOG_LINES = 2000
_OPTION_FILES = "/etc/mysql"


def with_last_stops(context: EngineContext, cluster: ClusterRef, evidence: Evidence) -> Evidence:
    """Add how each member's server last stopped, if the cluster is down or the operator is recovering it."""
    facts = evidence.cluster
    has_primary_component = bool(components(evidence))
    # `chosen_pod` is the member from which the operator's recovery bootstraps the cluster.
    if has_primary_component and not facts.chosen_pod:
        return evidence
    members = []
    for member in evidence.members:
        last_stop = None
        if server_of(member) is None or member.name == facts.chosen_pod:
            last_stop = _last_stop_from_logs(context, cluster, member)
        members.append(replace(member, last_stop=last_stop))
    stops = _read_waiting_files(context, cluster, members)
    members = [replace(member, last_stop=stops.get(member.name, member.last_stop)) for member in members]
    return replace(evidence, members=tuple(members))


def with_proven_last(context: EngineContext, cluster: ClusterRef, evidence: Evidence) -> Evidence:
    """Add the name of the member that an earlier read of this run has proven to have stopped last.

    The proof rests on logs, which vanish when the operator replaces the pods. So a proof that holds now is
    remembered for the next read. It is forgotten once the outage is over.
    """
    memo_key = (cluster, "proven last")
    proven_last = str(context.memo.pop(memo_key, ""))
    is_outage_over = bool(components(evidence)) and not evidence.cluster.latched
    if is_outage_over:
        return evidence
    evidence = replace(evidence, proven_last=proven_last)
    flagged = flagged_member(evidence)  # the member with safe_to_bootstrap
    if flagged is not None and stopped_last(evidence, flagged) is LastStopProof.PROVEN:
        context.memo[memo_key] = flagged.name
    return evidence


def _last_stop_from_logs(
    context: EngineContext, cluster: ClusterRef, member: MemberEvidence
) -> LastStop | None:
    """Return what the member's logs say about its server's last stop; None if they tell nothing."""
    if not isinstance(member.pod, Known):
        return None
    pod = pod_of(cluster, member.name)
    try:
        log = context.kubernetes.log(pod, lines=_LOG_LINES)
    except HastewardError:
        return None
    # Add the previous container's log only if this log includes its start, so that no gap lies between them.
    if member.pod.value.restarts and parse_last_stop(log) is not None:
        with contextlib.suppress(HastewardError):
            log = context.kubernetes.log(pod, previous=True, lines=_LOG_LINES) + "\n" + log
    return parse_last_stop(log)


def _read_waiting_files(
    context: EngineContext, cluster: ClusterRef, members: list[MemberEvidence]
) -> dict[str, LastStop]:
    """Read the files of the members that wait for a Primary component, in their running containers.

    Returns each such member's `last_stop`, completed with what its files say, by member name.
    """
    stops = {}
    for member in members:
        is_running = isinstance(member.pod, Known) and member.pod.value.running
        if member.last_stop is not None and member.only_waits and is_running and not member.view_only:
            stops[member.name] = member.last_stop
    argv = script(WAITING_FILES, DATA, str(RECOVERY_KIB), _OPTION_FILES)
    questions = [Question(pod_of(cluster, name), argv) for name in stops]
    for name, answer in zip(stops, capture_each(short(context), questions), strict=True):
        # The container may have ended meanwhile. Then its log is all the evidence that there is.
        if isinstance(answer, Captured):
            with contextlib.suppress(ValueError, KeyError):
                answers = split_answers(answer.stdout.decode("utf-8", "replace"))
                stops[name] = with_waiting_files(stops[name], answers)
    return stops

"""Finds out why members that the Cluster asks for have no running server."""

from __future__ import annotations

from dataclasses import replace

from hasteward import ClusterRef, EngineContext, Json, Known, Wait, read_workload
from hasteward_cnpg.evidence.cluster import Evidence, MemberEvidence
from hasteward_cnpg.evidence.vacancies import UnfinishedJob, Vacancy
from hasteward_cnpg.facts.objects import parse_cluster
from hasteward_cnpg.facts.vacancies import Roster, missing_names
from hasteward_cnpg.resources import all_pods_selector

#: pauses before another look, because the operator may not have seen a change of the spec yet
_PAUSE_SECONDS = (1.0, 2.0, 4.0)
#: the operator does not reach this phase while it waits for a Job
_SETTLED_PHASE = "Cluster in healthy state"


def with_vacancies(context: EngineContext, cluster: ClusterRef, body: Json, evidence: Evidence) -> Evidence:
    """Add the members that are missing or not ready, and the Job that the operator waits for.

    `body` is the Cluster object. Nothing is read if all members that it asks for are ready, and the operator
    has finished its work.
    """
    if not isinstance(evidence.cluster, Known) or evidence.cluster.value.hibernated:
        return evidence
    facts = evidence.cluster.value
    is_complete = len(evidence.members) >= facts.instances and all(map(_is_ready, evidence.members))
    if is_complete and facts.phase == _SETTLED_PHASE:
        return evidence
    evidence = _look(context, cluster, body, evidence)
    wait = Wait(context, "triage", "the operator to create the missing members")
    for pause in _PAUSE_SECONDS:
        if not any(vacancy.is_unexplained for vacancy in evidence.vacancies):
            break
        wait.sleep(pause)
        evidence = _look(context, cluster, body, evidence)
    return evidence


def _look(context: EngineContext, cluster: ClusterRef, body: Json, evidence: Evidence) -> Evidence:
    names = [member.name for member in evidence.members]
    workload = read_workload(context, cluster.namespace, labels=all_pods_selector(cluster.name))
    if workload is None:
        return replace(evidence, vacancies=tuple(map(Vacancy, missing_names(body, names))))
    roster = Roster(body, names, workload)
    return replace(evidence, vacancies=roster.vacancies(), unfinished_job=roster.unfinished_job())


def read_unfinished_job(context: EngineContext, cluster: ClusterRef, body: Json) -> UnfinishedJob | None:
    """Return the Job that keeps the operator from creating pods; None if none is known."""
    workload = read_workload(context, cluster.namespace, labels=all_pods_selector(cluster.name))
    return (
        None
        if workload is None
        else Roster(body, parse_cluster(body).instance_names, workload).unfinished_job()
    )


def _is_ready(member: MemberEvidence) -> bool:
    return isinstance(member.pod, Known) and member.pod.value.serving

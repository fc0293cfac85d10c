"""Checks for `doctor`: whether a backup, a restore and a repair will find what they need."""

from __future__ import annotations

from hasteward import (
    Check,
    ClusterRef,
    EngineContext,
    Known,
    Reading,
    Verdict,
    check_programs,
    why_not,
)
from hasteward_galera.analyse.replication import named_primary
from hasteward_galera.collect import collect, read_cluster
from hasteward_galera.collect.login import password
from hasteward_galera.diagnose.checks import operator, volumes
from hasteward_galera.evidence import ClusterFacts, Evidence
from hasteward_galera.resources import pod_of

_PROGRAMS = ("mariadb|mysql", "mariadb-dump|mysqldump")


def checks(context: EngineContext, cluster: ClusterRef) -> tuple[Check, ...]:
    """From the evidence of triage, root's Secret, and the programs in one container."""
    facts = read_cluster(context, cluster)
    login = _login(cluster, facts, password(context, cluster, facts))
    if not facts.galera:
        return login, check_programs(context, pod_of(cluster, named_primary(cluster, facts)), *_PROGRAMS)
    evidence = collect(context, cluster)
    return (
        operator(cluster, evidence),
        volumes(cluster, evidence),
        login,
        _programs(context, cluster, evidence),
    )


def _login(cluster: ClusterRef, facts: ClusterFacts, found: Reading[str]) -> Check:
    if isinstance(found, Known):
        return Check("login", f"root's password is readable ({found.source})")
    secret = facts.secret[0]
    remedy = f"kubectl auth can-i get secret/{secret} -n {cluster.namespace}"
    return Check("login", f"root's password cannot be read: {why_not(found)}", Verdict.PROBLEM, remedy)


def _programs(context: EngineContext, cluster: ClusterRef, evidence: Evidence) -> Check:
    running = [one.name for one in evidence.members if one.alive]
    if not running:
        return Check("programs", "no server runs, so no container was checked", Verdict.SKIPPED)
    return check_programs(context, pod_of(cluster, running[0]), *_PROGRAMS)

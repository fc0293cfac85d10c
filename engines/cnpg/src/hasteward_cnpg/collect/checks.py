"""Checks for `doctor`: whether a backup, a restore and a repair will find what they need."""

from __future__ import annotations

from hasteward import Check, CheckStatus, ClusterRef, EngineContext, Known, attempt, check_programs
from hasteward_cnpg.collect.capacity import unexpandable_pvcs
from hasteward_cnpg.collect.login import ROLE_HOSTS, login_of
from hasteward_cnpg.collect.repair_inputs import read_repair_inputs
from hasteward_cnpg.collect.triage import collect
from hasteward_cnpg.diagnose.checks import check_capacity, check_operator
from hasteward_cnpg.resources import pod_of
from hasteward_sql.postgresql import restore_checks


def checks(context: EngineContext, cluster: ClusterRef) -> tuple[Check, ...]:
    """Check the operator, the client programs, the free space and what a restore needs, for `doctor`.

    The programs and the needs of a restore are checked on the first member whose server answers.
    """
    evidence = collect(context, cluster)
    inputs = attempt("the objects of the cluster", lambda: read_repair_inputs(context, cluster, evidence))
    running = [member.name for member in evidence.members if isinstance(member.server, Known)]
    general_checks = (
        check_operator(cluster, evidence, inputs),
        _check_client_programs(context, cluster, running),
        check_capacity(cluster, evidence, inputs, unexpandable_pvcs(context, cluster)),
    )
    if not running:
        return general_checks
    login = login_of(pod_of(cluster, running[0]))
    return (*general_checks, *restore_checks(context, login, ROLE_HOSTS))


def _check_client_programs(context: EngineContext, cluster: ClusterRef, running: list[str]) -> Check:
    """Check that the container of the first `running` member has psql and pg_dump."""
    if not running:
        return Check("programs", "no server answers, so no container was checked", CheckStatus.SKIPPED)
    return check_programs(context, pod_of(cluster, running[0]), "psql", "pg_dump")

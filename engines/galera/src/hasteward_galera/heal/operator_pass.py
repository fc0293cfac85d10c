"""Lets the cluster start while a pass of the operator's recovery still runs.

A pass ignores the suspension, and behind our gate it ends only at its timeout of five minutes. There are two
cases in which it can do no harm, so that the clients need not wait for that.
"""

from __future__ import annotations

import contextlib
from enum import StrEnum

from hasteward import Act, ApiNotFound, EngineContext, Hint, Known, Record, StepDone, Warned
from hasteward_galera.analyse.bootstrap import operator_agrees
from hasteward_galera.collect.triage import read_cluster
from hasteward_galera.diagnose.commands import RESTART_OPERATOR
from hasteward_galera.evidence import Position
from hasteward_galera.heal.client import ClusterClient
from hasteward_galera.heal.members import read_now
from hasteward_galera.plan.kinds import StepKind
from hasteward_galera.resources import JOBS

#: the key in the memo of the step that waits for the operator to be idle
PASS = "pass"  # noqa: S105  a pass of the operator, no password


class HarmlessPass(StrEnum):
    """Why a pass that still runs cannot start the wrong member."""

    #: It waits for the pods, to bootstrap the member that we have chosen too.
    AGREES = "agrees"
    #: It waits for a Job that we have deleted. All that it can still do is to scale up and give up.
    FAILS = "fails"


def disarm(context: EngineContext, client: ClusterClient, act: Act, record: Record) -> HarmlessPass | None:
    """Return why the operator's running recovery pass cannot start the wrong member; None if it can.

    The pass is harmless if it has chosen the same member as we have. If it waits for recovery Jobs that keep
    failing, these are deleted here, so that it can only give up.
    """
    # A pass remembers the forced member that it has begun with.
    was_forced = any(entry.act.kind == StepKind.UNFORCE for entry in record.entries)
    # The step has the argument "position" only if no server was serving when the plan was made.
    if "position" not in act.args or was_forced:
        return None
    evidence = read_now(context, client.cluster)
    namespace = client.cluster.namespace
    uuid, _, seqno = act.args["position"].partition(":")
    if operator_agrees(evidence.cluster, act.member, Position(uuid, int(seqno)) if uuid else None):
        context.reporter.emit(StepDone("heal", f"the operator has chosen {act.member} too"))
        return HarmlessPass.AGREES
    jobs = [f"{member.name}-recovery" for member in evidence.members if member.job and member.job.fails]
    scaled_down = isinstance(evidence.stateful_set, Known) and evidence.stateful_set.value.replicas == 0
    if not jobs or not scaled_down or evidence.cluster.chosen_pod:
        return None
    if not context.kubernetes.may("delete", JOBS, namespace):
        return None
    for job in jobs:
        context.check_lease()
        with contextlib.suppress(ApiNotFound):
            context.kubernetes.delete(JOBS, namespace, job)
        context.reporter.emit(StepDone("heal", f"deleted the operator's Job {job}, which keeps failing"))
    return HarmlessPass.FAILS


def running_pass(record: Record) -> HarmlessPass | None:
    """Return why the repair did not wait for the operator's pass to end; None if the operator was idle."""
    for entry in record.entries:
        if entry.act.kind == StepKind.IDLE and PASS in entry.memo:
            return HarmlessPass(entry.memo[PASS])
    return None


def has_chosen_anew(context: EngineContext, client: ClusterClient, record: Record) -> bool:
    """Tell whether an operator pass that was judged harmless has changed its bootstrap choice since.

    That can happen if a failing recovery Job succeeds at last.
    """
    harmless = running_pass(record)
    if harmless is None:
        return False
    expected = record.target.member if harmless is HarmlessPass.AGREES else ""
    return read_cluster(context, client.cluster).chosen_pod != expected


def let_pass_end(context: EngineContext, client: ClusterClient, record: Record) -> None:
    """Deal with a recovery pass of the operator that was still running when the repair started the cluster.

    A pass that chose the same member is waited for. A pass whose Job we deleted only causes a warning. Call
    this once the cluster serves, before the bootstrap files are removed for the last time.
    """
    match running_pass(record):
        case HarmlessPass.AGREES:  # it may still write 1-bootstrap.cnf
            client.await_idle(context, lambda: client.keep_suspended(context, record.run))
        case HarmlessPass.FAILS if not read_cluster(context, client.cluster).idle:
            text = Hint(
                "the operator waits for its deleted Job for up to five minutes, and makes no failover until"
                " then; to end that now, run: ",
                RESTART_OPERATOR,
            )
            context.reporter.emit(Warned("heal.operator_busy", text))
        case _:
            pass

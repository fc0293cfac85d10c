"""Gives the cluster back to the operator if a repair loses the primary or fails while it is paused.

The member under repair stays fenced, so the operator never starts or promotes it.
"""

from __future__ import annotations

import contextlib
import itertools
from collections.abc import Mapping

from hasteward import (
    EngineContext,
    HastewardError,
    HealRequest,
    Hint,
    Overtaken,
    Record,
    Refused,
    StepDone,
    StepHandler,
    Suggestion,
    Wait,
    Warned,
    walk,
)
from hasteward_cnpg.collect.clusters import member_pods
from hasteward_cnpg.collect.triage import read_cluster
from hasteward_cnpg.facts.objects import mapping
from hasteward_cnpg.heal.client import POLL_SECONDS, ClusterClient
from hasteward_cnpg.heal.primary_watch import PrimaryLost, why_no_primary
from hasteward_cnpg.heal.unpause import can_fail_over, can_unpause, has_paused, unpause
from hasteward_cnpg.heal.volumes import retry_command
from hasteward_cnpg.resources import LABEL_INSTANCE_ROLE, pod_of

#: a run that loses a primary more often than this leaves the cluster to the operator
_MAX_LOSSES = 3
#: after a failover, the operator recreates the pod of the former primary within seconds
_RECREATE_SECONDS = 30.0
#: seconds between messages while waiting


def walk_forward(
    context: EngineContext, client: ClusterClient, order: HealRequest, handlers: Mapping[str, StepHandler]
) -> None:
    """Perform the remaining steps. If they fail past the point of no return, do not leave failover off.

    Before that point, and for an abandoned repair, the rollback that follows ends the pause.
    """
    try:
        _walk_through_failovers(context, client, order, handlers)
    except Overtaken:
        raise
    except HastewardError, KeyboardInterrupt:
        record = order.journal.record
        if record.point_of_no_return and has_paused(record):
            _end_pause_or_warn(context, client, record, handlers)
        raise


def _walk_through_failovers(
    context: EngineContext, client: ClusterClient, order: HealRequest, handlers: Mapping[str, StepHandler]
) -> None:
    """Perform the remaining steps, and let the operator replace a primary that is lost meanwhile.

    Past the point of no return, the steps go on with the new primary. Before it, PrimaryLost is raised,
    because the plan was made for the old primary.
    """
    for losses in itertools.count(1):
        try:
            walk(context, order, handlers)
        except Overtaken:
            raise
        except HastewardError as error:
            record = order.journal.record
            why = _why_primary_is_lost(context, client, record, error)
            if not why:
                raise
            hint = retry_command(client.cluster, record)
            if not can_fail_over(record) or losses > _MAX_LOSSES:
                raise PrimaryLost(why, hint=hint) from error
            text = f"{why}: resuming reconciliation until the cluster has a primary again"
            context.reporter.emit(Warned("heal.primary_lost", text))
            unpause(context, record, handlers)
            why_not_back = await_primary(context, client, record.target.member, context.tuning.heal_seconds)
            if not record.point_of_no_return:
                text = why_not_back or "the primary was lost during the repair, so the plan is outdated"
                raise PrimaryLost(text, hint=hint) from error
            if why_not_back:
                raise _no_primary_error(context, client, record, why_not_back) from error
        else:
            return


def _why_primary_is_lost(
    context: EngineContext, client: ClusterClient, record: Record, error: HastewardError
) -> str:
    """Return why there is no primary after a step has failed with `error`; "" if the step had another cause.

    A refusal names its own cause, and a repair that has stopped the primary itself has not lost it.
    """
    if isinstance(error, PrimaryLost):
        return error.message
    needs_primary = record.target.remediation.overwrites or can_fail_over(record)
    if isinstance(error, Refused) or not needs_primary or not has_paused(record):
        return ""
    try:
        return why_no_primary(context, client, must_answer=True)
    except HastewardError:
        return ""


def _no_primary_error(
    context: EngineContext, client: ClusterClient, record: Record, why: str
) -> HastewardError:
    """Return the error for a primary that has not returned in time.

    The run that began the repair leaves it in the journal. A later run abandons it, because the journal would
    otherwise stand in the way of a promotion for ever.
    """
    text = f"no primary has returned in {context.tuning.heal_seconds:.0f} s (--heal-timeout): {why}"
    if record.run == context.run.id:
        return PrimaryLost(text)
    member = record.target.member
    return client.overtaken(f"{text}; directories *.hasteward-*-{record.run} may remain on {member}")


def await_primary(context: EngineContext, client: ClusterClient, member: str, seconds: float) -> str:
    """Wait until the operator has restored a primary. Return "", or after `seconds` why there is none.

    `member` is the member under repair. Its pod is deleted if it is fenced and no other member has one,
    because the operator would wait for it to become ready before it recreates the pod of the primary.
    """
    facts = read_cluster(context, client.cluster)
    is_replica = member not in {facts.current_primary, facts.target_primary}
    if is_replica and facts.is_fenced(member) and set(member_pods(context, client.cluster)) == {member}:
        context.check_lease()
        client.delete_pod(context, member)
    wait = Wait(context, "heal", "the operator", seconds)
    while why := _why_clients_wait(context, client):
        if wait.is_over:
            return wait.explain(why)
        wait.sleep(POLL_SECONDS, why, pod=pod_of(client.cluster, facts.target_primary))
    _await_pods(context, client)
    primary = read_cluster(context, client.cluster).current_primary
    context.reporter.emit(StepDone("heal", f"{primary} is the primary and accepts connections"))
    return ""


def _why_clients_wait(context: EngineContext, client: ClusterClient) -> str:
    """Return why clients cannot reach a primary yet, or "" if they can.

    The operator relabels the new primary's pod after the promotion. A pause before that would leave the
    Service without an endpoint.
    """
    try:
        if why := why_no_primary(context, client, must_answer=True):
            return why
        primary = read_cluster(context, client.cluster).current_primary
        labels = mapping(mapping(mapping(client.pod(context, primary)).get("metadata")).get("labels"))
    except HastewardError as error:
        return error.message
    if labels.get(LABEL_INSTANCE_ROLE, "primary") != "primary":
        return f"the Service does not lead to {primary} yet"
    return ""


def _await_pods(context: EngineContext, client: ClusterClient) -> None:
    """Give the operator time to recreate the pods of unfenced members, which the next pause would prevent.

    The new primary may need the former primary as its synchronous standby.
    """
    wait = Wait(context, "heal", "the operator to recreate pods")
    while wait.waited < _RECREATE_SECONDS:
        facts = read_cluster(context, client.cluster)
        missing = set(facts.instance_names) - set(member_pods(context, client.cluster))
        if all(facts.is_fenced(name) for name in missing):
            return
        wait.sleep(POLL_SECONDS, ", ".join(sorted(missing)))


def _end_pause_or_warn(
    context: EngineContext, client: ClusterClient, record: Record, handlers: Mapping[str, StepHandler]
) -> None:
    """Resume reconciliation as a run ends with an unfinished repair, or else warn that failover is off."""
    why = "the repair needs its pause until it is finished"
    if can_unpause(record):
        try:
            unpause(context, record, handlers)
        except HastewardError as error:
            why = f"reconciliation could not be resumed ({error.message})"
        else:
            text = f"reconciliation is resumed, so failover is on; {record.target.member} stays fenced"
            context.reporter.emit(StepDone("heal", text))
            return
    with contextlib.suppress(HastewardError):
        if not read_cluster(context, client.cluster).reconciliation_off:
            return
    text = Hint(f"failover is off: {why}; continue with: ", Suggestion("repair", client.cluster.flags))
    context.reporter.emit(Warned("heal.failover_off", text))

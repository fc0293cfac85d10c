"""Saves the files of a member whose server does not run, through a helper pod with a read-only mount.

Nothing keeps the server stopped here. If one starts on the files meanwhile, nothing is saved.
"""

from __future__ import annotations

from hasteward import (
    Captures,
    ClusterRef,
    EngineContext,
    InvalidInput,
    Known,
    Mount,
    Plan,
    Refused,
    RunFailed,
    Step,
    Suggestion,
    Unproven,
    Unread,
    helper_pod,
    why_not,
)
from hasteward_galera.capture.datadir import StoppedMember, save_datadir
from hasteward_galera.collect.triage import collect
from hasteward_galera.collect.volume_users import volume_users
from hasteward_galera.evidence import MemberEvidence
from hasteward_galera.facts.helpers import data_folder, helper_on
from hasteward_galera.resources import MOUNT, claim_of

#: a capture may take hours; an abandoned helper ends as soon as nothing reads from it
_DEADLINE_SECONDS = 24 * 3600
_IDLE_SECONDS = 120


def capture_member(context: EngineContext, cluster: ClusterRef, captures: Captures, instance: int) -> None:
    """Save the files of the member with this number. Raises Refused if anything is using them."""
    evidence = collect(context, cluster)
    member = next((member for member in evidence.members if member.ordinal == instance), None)
    if member is None:
        raise InvalidInput(
            f"there is no member {instance}", hint=Suggestion("triage", cluster.flags), code="member.unknown"
        )
    _require_volume(cluster, member)
    steps = (
        Step(f"read the data directory of {member.name}, whose server does not run, without changing it"),
        Step("save it as a snapshot of type diverged, unless a server used it meanwhile"),
    )
    if not context.approve(Plan(f"capture the files of {cluster.namespace}/{member.name}", steps)):
        return
    users = volume_users(context, cluster, member.name)
    if running := [user.pod for user in users if any(user.running)]:
        raise Refused(
            f"the files of {member.name} are in use by pod {running[0]}, so a copy would be inconsistent",
            hint=Suggestion("triage", cluster.flags),
            code="capture.running",
        )

    def require_untouched() -> None:
        if volume_users(context, cluster, member.name) != users:
            raise Unproven(
                f"a server was started on the files of {member.name} while they were read; nothing was saved",
                hint=Suggestion("triage", cluster.flags),
                code="capture.moved",
            )

    facts = evidence.cluster
    helper = helper_on(
        cluster,
        facts,
        member,
        (Mount(claim_of(member.name), MOUNT),),
        name=f"hasteward-capture-{member.name}-{context.run.id}",
        seconds=_DEADLINE_SECONDS,
        idle=_IDLE_SECONDS,
    )
    with helper_pod(context, cluster.namespace, helper) as pod:
        stopped = StoppedMember(member.name, instance, pod, data_folder(facts), facts.image)
        try:
            save_datadir(context, captures, stopped, require_untouched)
        except RunFailed, Unproven:
            require_untouched()  # tar fails if a file changes under it
            raise


def _require_volume(cluster: ClusterRef, member: MemberEvidence) -> None:
    """Raise RunFailed unless the member has a volume that a helper pod could mount."""
    if isinstance(member.pod, Unread):
        why = member.pod.reason
    elif not isinstance(member.claim, Known):
        why = why_not(member.claim)
    elif member.claim.value.phase != "Bound":
        why = f"its PVC is {member.claim.value.phase}"
    else:
        return
    raise RunFailed(
        f"the files of {member.name} cannot be captured: {why}",
        hint=Suggestion("triage", cluster.flags),
        code="capture.no_files",
    )

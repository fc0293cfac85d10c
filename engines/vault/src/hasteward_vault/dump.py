"""Takes a Raft snapshot from the leader and verifies that it is complete.

A standby forwards the request and may return an empty file; a leader that lost its majority returns outdated
data. So, beside the checks of the stream, three things are verified: the archive's own SHA256SUMS, that its
index is not older than what the leader had applied before, and that the same member still leads afterwards.
"""

from __future__ import annotations

from typing import Any, NamedTuple

from hasteward import (
    Algorithm,
    ClusterRef,
    DumpOptions,
    DumpProof,
    DumpSink,
    EngineContext,
    Gap,
    Hint,
    InvalidInput,
    Known,
    Placeholder,
    PodRef,
    Refused,
    RunFailed,
    SectionWriter,
    Suggestion,
    Unproven,
    Warned,
    end_orphans,
    why_not,
)
from hasteward_vault.analyse.analysis import Analysis, analyse
from hasteward_vault.analyse.leadership import Uncertainty, raft_of, status_of
from hasteward_vault.collect.scripts import script
from hasteward_vault.collect.spool import Spool, temporary_spool
from hasteward_vault.collect.token import Access, access, require_secret_right
from hasteward_vault.collect.triage import collect
from hasteward_vault.evidence import Evidence, MemberEvidence
from hasteward_vault.facts.archive import Archive, Meta, unproven_if_damaged
from hasteward_vault.facts.lifetime import NEW_TOKEN, expiry
from hasteward_vault.facts.shell import SAVE
from hasteward_vault.facts.token import Origin
from hasteward_vault.plan import dump_plan
from hasteward_vault.resources import pod_of

#: a tar ends with zeroed blocks
_END_MARKER = bytes(512)
_SECTION = "raft"


class _ChosenMember(NamedTuple):
    """The member to take the snapshot from."""

    member: MemberEvidence
    #: the reason for the choice, as the plan shows it
    why: str
    #: why the member may lack the latest data; "" for the proven leader
    doubt: str = ""


class _CheckingSink:
    """A sink that also feeds the archive check, and holds the bytes in `spool` until `flush`."""

    def __init__(self, sink: DumpSink, archive: Archive, spool: Spool) -> None:
        self._sink = sink
        self._archive = archive
        self._spool = spool

    @property
    def position(self) -> int:
        """The number of bytes written so far, including those that are still in the spool."""
        return self._sink.position + self._spool.length

    def write(self, data: bytes | memoryview) -> None:
        """Check the bytes and spool them. Once the spool is full, everything goes straight to the sink.

        The spool is a temporary file, which keeps a slow repository from making the server's request time
        out.
        """
        with unproven_if_damaged("the Raft snapshot"):
            self._archive.feed(data)
        if not self._spool.add(data):
            self.flush()
            self._sink.write(data)

    def flush(self) -> None:
        """Pass the spooled bytes on to the sink."""
        for chunk in self._spool.drain():
            self._sink.write(chunk)


def dump(context: EngineContext, cluster: ClusterRef, sink: DumpSink, options: DumpOptions) -> DumpProof:
    """Choose the member, show the plan, and stream the snapshot into `sink`."""
    evidence = collect(context, cluster)
    require_secret_right(cluster, evidence)
    analysis = analyse(evidence)
    member, why, doubt = _choose_member(cluster, evidence, analysis, options.instance)
    status = status_of(member)
    assert status is not None  # noqa: S101  only a member with a status is chosen
    token_access = access(context, cluster)
    _warn_of_token_expiry(context, member, token_access)
    plan = dump_plan(cluster, member=member.name, why=why, index=status.applied, doubt=doubt)
    if not context.approve(plan):
        return DumpProof(member.name, status.version, (), planned_only=True)
    pod = pod_of(cluster, member.name, evidence.stateful_set.container)
    end_orphans(context, pod)
    archive = Archive()
    with temporary_spool() as spool:
        checking_sink = _CheckingSink(sink, archive, spool)
        writer = SectionWriter(context, checking_sink, Algorithm.SHA256)
        _stream_snapshot(writer, pod, token_access, is_token_invalid=bool(evidence.invalid_token))
        with unproven_if_damaged(f"the Raft snapshot of {pod}"):
            meta = archive.conclude()
        if status.applied is not None and meta.index < status.applied:
            raise Unproven(
                f"the snapshot ends at Raft entry {meta.index}, but {member.name} had already applied"
                f" {status.applied} before",
                hint="nothing was stored; a new backup takes a new snapshot",
                code="proof.stale",
            )
        if not doubt:
            _require_same_leadership(context, cluster, member)
        checking_sink.flush()
    if doubt:
        text = f"{member.name} may lack recent data: {doubt}"
        context.reporter.emit(Gap("dump.not_proven_newest", text, hint=Suggestion("triage", cluster.flags)))
    catalog = _catalog(evidence, analysis, member, meta)
    return DumpProof(member.name, status.version, writer.sections, catalog)


def _warn_of_token_expiry(context: EngineContext, member: MemberEvidence, token_access: Access) -> None:
    """Warn if the token may expire before one of the next backups."""
    if token_access.source.origin is Origin.POD:
        return  # An agent replaces the short-lived token in a pod.
    raft = raft_of(member)
    warning = expiry(raft.token) if raft else None
    if warning:
        #: The token expires within 14 days or cannot be renewed, so later backups will fail. Create a
        #: periodic token whose policy allows `lookup-self` and `renew-self`.
        context.reporter.emit(Warned("token.expiry", Hint(f"{warning.what}; ", warning.remedy)))


def _stream_snapshot(
    writer: SectionWriter, pod: PodRef, token_access: Access, *, is_token_invalid: bool
) -> None:
    """Stream the snapshot from the pod. If the server refuses the token, the error says how to fix that.

    `is_token_invalid` chooses that hint: a new token if it is known to be invalid, and otherwise a policy.
    """
    try:
        writer.stream(
            _SECTION,
            "",
            pod,
            script(SAVE, *token_access.arguments),
            end_marker=_END_MARKER,
            feed=token_access.feed,
        )
    except RunFailed as error:
        if "permission denied" not in error.message:
            raise
        raise RunFailed(
            f"{error.message} (the token is {token_access.source})",
            hint=NEW_TOKEN
            if is_token_invalid
            else Hint(
                "this policy allows it: ", Suggestion("get file", arguments=["deploy/vault/backup.hcl"])
            ),
            code="token.refused",
        ) from error


def _choose_member(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, instance: int | None
) -> _ChosenMember:
    """Choose the member to back up: the proven leader, or number `instance` if it was requested with -i.

    A requested member must at least claim to lead, because a standby does not take a snapshot of its own
    data.
    """
    triage = Suggestion("triage", cluster.flags)
    if instance is None:
        leader = evidence.member(analysis.leader)
        if leader is None:
            raise Refused(
                f"no member of {cluster.namespace}/{cluster.name} is proven to lead: {analysis.reason};"
                " only the leader's snapshot is known to be complete",
                hint=NEW_TOKEN
                if evidence.invalid_token
                else Hint(
                    triage,
                    "\nto back up one member anyway: ",
                    Suggestion("backup", cluster.flags, instance=Placeholder("N")),
                ),
                code="dump.no_leader"
                if not analysis.has(Uncertainty.LEADER_UNREAD)
                else "dump.leader_unread",
            )
        return _ChosenMember(leader, "which leads")
    member = next((candidate for candidate in evidence.members if candidate.ordinal == instance), None)
    if member is None:
        ordinals = ", ".join(str(candidate.ordinal) for candidate in evidence.members) or "none"
        raise InvalidInput(
            f"{cluster.namespace}/{cluster.name} has no member {instance}",
            hint=f"give the number of an existing member: {ordinals}",
            code="member.unknown",
        )
    status = status_of(member)
    if status is None or status.sealed or not status.active:
        raise Refused(
            f"{member.name} cannot be backed up: only an active member takes a snapshot of its own data"
            f" ({_why_not_active(member)})",
            hint=triage,
            code="dump.not_active",
        )
    doubt = "" if member.name == analysis.leader else analysis.reason
    return _ChosenMember(member, "requested with -i", doubt)


def _why_not_active(member: MemberEvidence) -> str:
    if isinstance(member.status, Known):
        return "it is sealed" if member.status.value.sealed else "it is a standby"
    return why_not(member.status)


def _require_same_leadership(context: EngineContext, cluster: ClusterRef, before: MemberEvidence) -> None:
    """Raise Unproven unless the member has led without interruption since `before` was read.

    A member that loses its leadership while it takes a snapshot may return outdated data.
    """
    evidence = collect(context, cluster)
    earlier = status_of(before)
    current = status_of(evidence.member(before.name))
    leads = analyse(evidence).leader == before.name
    if not leads or earlier is None or current is None or current.active_since != earlier.active_since:
        raise Unproven(
            f"{before.name} lost its leadership while the snapshot was taken; the snapshot may be incomplete",
            hint="nothing was stored; run the same command again",
            code="proof.leader_lost",
        )


def _catalog(evidence: Evidence, analysis: Analysis, member: MemberEvidence, meta: Meta) -> dict[str, Any]:
    """Build the manifest's catalog: the cluster's identity, and the snapshot's position in the Raft log.

    A restore compares the identity with the live cluster's. The catalog holds no secret.
    """
    status, raft = status_of(member), raft_of(member)
    identity: dict[str, Any] = {}
    if status is not None:
        identity = {
            "cluster_id": status.cluster_id,
            "seal_type": status.seal,
            "threshold": status.threshold,
            "shares": status.shares,
        }
    if raft is not None and isinstance(raft.key_term, Known):
        identity["key_term"] = raft.key_term.value
    return {
        "identity": identity,
        "index": meta.index,
        "term": meta.term,
        "peers": list(meta.peers),
        "leader": analysis.leader or None,
        "stateful_set": evidence.stateful_set.name,
    }

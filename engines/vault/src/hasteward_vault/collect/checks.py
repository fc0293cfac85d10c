"""Checks for `doctor`: the token's permissions and expiry, and room to unpack a snapshot."""

from __future__ import annotations

from hasteward import Check, CheckStatus, ClusterRef, EngineContext, HastewardError, PodRef
from hasteward_vault.analyse.analysis import analyse
from hasteward_vault.analyse.leadership import raft_of
from hasteward_vault.collect.scripts import ask_server
from hasteward_vault.collect.token import access
from hasteward_vault.collect.triage import collect
from hasteward_vault.facts.lifetime import NEW_TOKEN, expiry
from hasteward_vault.facts.shell import CAPABILITIES, TEMPORARY
from hasteward_vault.facts.token import check_capabilities
from hasteward_vault.resources import pod_of

_NO_LEADER = "not checked: no member is proven to lead"


def checks(context: EngineContext, cluster: ClusterRef) -> tuple[Check, ...]:
    """Check the token and the temporary folder on the leader, which serves backups and restores."""
    evidence = collect(context, cluster)
    leader = analyse(evidence).leader
    pod = pod_of(cluster, leader, evidence.stateful_set.container) if leader else None
    if evidence.invalid_token and not leader:
        return Check(
            "token", evidence.invalid_token, CheckStatus.PROBLEM, NEW_TOKEN
        ), _check_temporary_folder(context, pod)
    raft = raft_of(evidence.member(leader))
    expiry_warning = expiry(raft.token) if raft else None
    results = [_check_token(context, cluster, pod)]
    if expiry_warning:
        results.append(expiry_warning)
    results.append(_check_temporary_folder(context, pod))
    return tuple(results)


def _check_token(context: EngineContext, cluster: ClusterRef, pod: PodRef | None) -> Check:
    """Check that the token can be read and permits snapshots. `pod` is the leader; None if there is none."""
    try:
        token = access(context, cluster)
        if pod is None:
            return Check("token", _NO_LEADER, CheckStatus.SKIPPED)
        capabilities = ask_server(context, pod, CAPABILITIES, access=token)["snapshot"]
        return check_capabilities(str(token.source), capabilities)
    except HastewardError as error:
        return Check.failed("token", error)


def _check_temporary_folder(context: EngineContext, pod: PodRef | None) -> Check:
    """Check the server's temporary folder. The server unpacks a snapshot there before it installs it."""
    if pod is None:
        return Check("temporary", _NO_LEADER, CheckStatus.SKIPPED)
    try:
        ask_server(context, pod, TEMPORARY)
    except HastewardError as error:
        if error.retryable:
            return Check.failed("temporary", error)
        return Check(
            "temporary",
            f"no snapshot can be restored: {error.message}",
            CheckStatus.PROBLEM,
            "mount an emptyDir at /tmp in the server's container, or set TMPDIR to a writable folder",
        )
    return Check("temporary", f"{pod.name} has a writable folder to unpack a snapshot in")

"""The findings that we may not read root's password, or that servers refuse it. Pure."""

from __future__ import annotations

import json
from collections.abc import Sequence

from hasteward import ClusterRef, Diagnosis, Hint, Known, PermissionDenied, Refused, Severity, Unread, kubectl
from hasteward_galera.evidence import ClusterFacts, MemberEvidence, ReplicationMember, SecretForbidden
from hasteward_galera.facts.formatting import listed


def refuses_login(member: MemberEvidence | ReplicationMember) -> bool:
    """Tell whether the member's server has answered "Access denied"."""
    return isinstance(member.server, Unread) and "ERROR 1045" in member.server.reason


def has_no_login(member: MemberEvidence | ReplicationMember) -> bool:
    """Tell whether `about_login` explains why the member's server has not answered."""
    return refuses_login(member) or isinstance(member.server, SecretForbidden)


def about_login(
    cluster: ClusterRef, facts: ClusterFacts, members: Sequence[MemberEvidence | ReplicationMember]
) -> list[Diagnosis]:
    """Return a finding if we may not read root's password, or servers refuse it.

    A refusal is critical, because nobody can examine or back up these servers.
    """
    for member in members:
        if isinstance(member.server, SecretForbidden):
            remedy = grant_secret(cluster, facts)
            return [Diagnosis("galera-member-unread", Severity.WARNING, member.server.reason, (), remedy)]
    names = [member.name for member in members if refuses_login(member)]
    if not names:
        return []
    secret, key = facts.secret
    details = ["ERROR 1045: access denied for root@localhost"]
    if secret:
        summary = f"root's password in Secret {secret} (key {key}) is refused by {listed(names)}"
        details.append("the operator carries a change of the Secret to the servers only while they are Ready")
    else:
        summary = f"root has a password on {listed(names)}, although spec.rootEmptyPassword is set"
    return [
        Diagnosis(
            "galera-login-refused",
            Severity.CRITICAL,
            summary,
            tuple(details),
            _password_advice(cluster, secret),
        )
    ]


def _password_advice(cluster: ClusterRef, secret: str) -> str:
    """Explain how to make root's password match the Secret again. `secret` is "" if it should be empty."""
    if not secret:
        return "remove the password with ALTER USER, for root@localhost and root@'%'"
    return Hint(
        "if ALTER USER has changed the password, change it back, for root@localhost and root@'%'\n"
        "if the Secret was changed, put the former password back: ",
        kubectl(f"edit secret {secret} -n {cluster.namespace}"),
    )


def require_login(
    cluster: ClusterRef, facts: ClusterFacts, members: Sequence[MemberEvidence | ReplicationMember]
) -> None:
    """Raise Refused if no server has answered and at least one has refused root's password."""
    if any(isinstance(member.server, Known) for member in members):
        return
    findings = about_login(cluster, facts, members)
    if not findings:
        return
    finding = findings[0]
    secret_name, _ = facts.secret
    raise Refused(
        f"cannot log in to the database: {finding.summary}",
        hint=_password_advice(cluster, secret_name),
        code="cluster.login",
    )


def grant_secret(cluster: ClusterRef, facts: ClusterFacts) -> str:
    """Return the command that lets the role of deploy/galera read the Secret with root's password."""
    secret_name, _ = facts.secret
    patch = json.dumps([{"op": "add", "path": "/rules/0/resourceNames/-", "value": secret_name}])
    return Hint(
        kubectl(f"patch role hasteward-galera-secret -n {cluster.namespace} --type=json -p '{patch}'"),
        "   (the role of deploy/galera/secret-role.yaml, which must be bound to this account)",
    )


def forbidden_error(cluster: ClusterRef, facts: ClusterFacts, secret: SecretForbidden) -> PermissionDenied:
    """Return the error of a command that cannot work without root's password."""
    return PermissionDenied(secret.reason, hint=grant_secret(cluster, facts), code="permission.missing")

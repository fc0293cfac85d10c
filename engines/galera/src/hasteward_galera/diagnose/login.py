"""The finding that servers refuse root's password. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from hasteward import ClusterRef, Diagnosis, Hint, Known, Refused, Severity, Unread, kubectl
from hasteward_galera.evidence import ClusterFacts, MemberEvidence, ReplicationMember
from hasteward_galera.facts.formatting import listed


def refuses_login(member: MemberEvidence | ReplicationMember) -> bool:
    """Tell whether the member's server has answered "Access denied"."""
    return isinstance(member.server, Unread) and "ERROR 1045" in member.server.reason


def about_login(
    cluster: ClusterRef, facts: ClusterFacts, members: Sequence[MemberEvidence | ReplicationMember]
) -> list[Diagnosis]:
    """Return a finding if servers refuse root's password.

    It is critical, because these servers can be neither examined nor backed up.
    """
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

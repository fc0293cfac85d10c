"""The finding that servers refuse root's password. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from hasteward import ClusterRef, Diagnosis, Known, Refused, Severity, Unread
from hasteward_galera.evidence import ClusterFacts, MemberEvidence, ReplicationMember
from hasteward_galera.facts.formatting import listed


def refuses_login(member: MemberEvidence | ReplicationMember) -> bool:
    """Whether its server has answered "Access denied"."""
    return isinstance(member.server, Unread) and "ERROR 1045" in member.server.reason


def about_login(
    cluster: ClusterRef, facts: ClusterFacts, members: Sequence[MemberEvidence | ReplicationMember]
) -> list[Diagnosis]:
    """Nothing else can be found out about these servers, and they cannot be backed up."""
    names = [one.name for one in members if refuses_login(one)]
    if not names:
        return []
    secret, key = facts.secret
    words = ["ERROR 1045: access denied for root@localhost"]
    if secret:
        summary = f"root's password in Secret {secret} (key {key}) is refused by {listed(names)}"
        words.append("the operator carries a change of the Secret to the servers only while they are Ready")
    else:
        summary = f"root has a password on {listed(names)}, although spec.rootEmptyPassword is set"
    return [
        Diagnosis(
            "galera-login-refused", Severity.CRITICAL, summary, tuple(words), _way_back(cluster, secret)
        )
    ]


def _way_back(cluster: ClusterRef, secret: str) -> str:
    if not secret:
        return "remove the password with ALTER USER, for root@localhost and root@'%'"
    return (
        "if ALTER USER has changed the password, change it back, for root@localhost and root@'%'\n"
        "if the Secret was changed, put the former password back:"
        f" kubectl edit secret {secret} -n {cluster.namespace}"
    )


def require_login(
    cluster: ClusterRef, facts: ClusterFacts, members: Sequence[MemberEvidence | ReplicationMember]
) -> None:
    """Raises Refused if the password is why none of these servers has answered."""
    if any(isinstance(one.server, Known) for one in members):
        return
    for found in about_login(cluster, facts, members):
        raise Refused(
            f"cannot log in to the database: {found.summary}",
            hint=_way_back(cluster, facts.secret[0]),
            code="cluster.login",
        )

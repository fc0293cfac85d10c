"""Checks for `doctor`: whether a backup, a restore and a repair will find what they need."""

from __future__ import annotations

from hasteward import (
    Check,
    CheckStatus,
    ClusterRef,
    EngineContext,
    HastewardError,
    Known,
    Reading,
    check_programs,
    kubectl,
    why_not,
)
from hasteward_galera.analyse.replication_primary import named_primary
from hasteward_galera.collect.login import password
from hasteward_galera.collect.triage import collect, read_cluster
from hasteward_galera.diagnose.checks import check_operator, check_pvc_retention
from hasteward_galera.diagnose.login import grant_secret
from hasteward_galera.evidence import ClusterFacts, Evidence, SecretForbidden
from hasteward_galera.resources import pod_of
from hasteward_sql import mysql

_PROGRAMS = ("mariadb|mysql", "mariadb-dump|mysqldump")


def checks(context: EngineContext, cluster: ClusterRef) -> tuple[Check, ...]:
    """Check root's password, the client programs and what a restore needs, for `doctor`.

    For a Galera cluster, the operator and the retention of PVCs are checked too.
    """
    facts = read_cluster(context, cluster)
    secret = password(context, cluster, facts)
    password_check = _check_password_readable(cluster, facts, secret)
    if not facts.galera:
        primary = named_primary(cluster, facts)
        programs_check = check_programs(context, pod_of(cluster, primary), *_PROGRAMS)
        return password_check, programs_check, *_check_restore_login(context, cluster, [primary], secret)
    evidence = collect(context, cluster)
    running = [member.name for member in evidence.members if member.alive]
    return (
        check_operator(cluster, evidence),
        check_pvc_retention(cluster, evidence),
        password_check,
        _check_client_programs(context, cluster, evidence),
        *_check_restore_login(context, cluster, running, secret),
    )


def _check_restore_login(
    context: EngineContext, cluster: ClusterRef, members: list[str], secret: Reading[str]
) -> list[Check]:
    """Log in as root, as a restore does, and run the restore checks on the first member that allows it.

    If every login fails, a denied password is a problem, and any other failure skips the check. There are no
    checks without a password or without members.
    """
    if not isinstance(secret, Known):
        return []
    failures = []
    for member in members:
        try:
            server = mysql.connect(context, pod_of(cluster, member), user="root", password=secret.value)
        except HastewardError as error:
            failures.append(error)
        else:
            return mysql.restore_checks(context, server, grouped=True)
    if not failures:
        return []
    denied = [error for error in failures if "Access denied" in error.message]
    if denied:
        remedy = "make root's password in the server and in its Secret the same"
        return [Check("restore", f"root cannot log in: {denied[0].message}", CheckStatus.PROBLEM, remedy)]
    return [Check("restore", failures[0].message, CheckStatus.SKIPPED)]


def _check_password_readable(cluster: ClusterRef, facts: ClusterFacts, root_password: Reading[str]) -> Check:
    if isinstance(root_password, Known):
        return Check("login", f"root's password is readable ({root_password.source})")
    if isinstance(root_password, SecretForbidden):
        return Check("login", root_password.reason, CheckStatus.PROBLEM, grant_secret(cluster, facts))
    secret_name, _key = facts.secret
    remedy = kubectl(f"auth can-i get secret/{secret_name} -n {cluster.namespace}")
    return Check(
        "login", f"root's password cannot be read: {why_not(root_password)}", CheckStatus.PROBLEM, remedy
    )


def _check_client_programs(context: EngineContext, cluster: ClusterRef, evidence: Evidence) -> Check:
    """Check that the container of the first running member has the SQL client and the dump program."""
    running = [member.name for member in evidence.members if member.alive]
    if not running:
        return Check("programs", "no server runs, so no container was checked", CheckStatus.SKIPPED)
    return check_programs(context, pod_of(cluster, running[0]), *_PROGRAMS)

"""Waits for the cluster after a snapshot was installed, and tells the user whom to unseal."""

from __future__ import annotations

from hasteward import ClusterRef, EngineContext, Hint, PhaseStarted, RunFailed, Suggestion, Wait, Warned
from hasteward_vault.analyse.analysis import Analysis, analyse
from hasteward_vault.analyse.leadership import lacks_token, status_of
from hasteward_vault.collect.triage import collect
from hasteward_vault.diagnose.advice import cli_command, needs_keys
from hasteward_vault.evidence import Evidence
from hasteward_vault.facts.lifetime import NEW_TOKEN
from hasteward_vault.restore.preconditions import RestoreTarget

_POLL_SECONDS = 0.5


def wait_until_healthy(context: EngineContext, cluster: ClusterRef, target: RestoreTarget) -> str:
    """Wait until every member that was healthy before is unsealed and follows the leader.

    Returns a sentence for the outcome's list of checks. If the restored data does not know our token, no
    leader can be proven; that is only a warning.
    """
    context.reporter.emit(PhaseStarted("restore", "checking that the members are unsealed and have a leader"))
    wait = Wait(context, "restore", "the restored cluster", context.tuning.heal_seconds)
    announced: set[str] = set()
    while True:
        evidence = collect(context, cluster)
        analysis = analyse(evidence)
        problem = _why_unhealthy(evidence, analysis, target)
        # The two texts are equal if the members are unsealed, but no leader is proven.
        if problem == analysis.reason and lacks_token(evidence):
            text = "the restored cluster does not accept the token, so its leader is unknown"
            context.reporter.emit(Warned("restore.token", f"{text}; its members are unsealed; {NEW_TOKEN}"))
            return text
        if not problem:
            return f"{analysis.leader} leads, and every member that was healthy before follows it"
        sealed = [name for name in target.healthy_before if needs_keys(evidence.member(name))]
        commands = [cli_command(cluster, evidence, name, "operator unseal") for name in sealed]
        if wait.is_over:
            raise RunFailed(
                f"the snapshot is installed, but the cluster is not healthy after {wait.waited:.0f} s:"
                f" {problem}",
                hint=_remaining_steps(cluster, target, commands),
                code="restore.not_standing",
            )
        # Members that the user unseals one by one need no new warning.
        remedy = "" if announced.issuperset(sealed) else f"{_unseal_advice(target)}: {'; '.join(commands)}"
        announced.update(sealed)
        wait.sleep(_POLL_SECONDS, problem, remedy=remedy)


def _unseal_advice(target: RestoreTarget) -> str:
    return f"unseal with {target.keys}, one key for each call"


def _remaining_steps(cluster: ClusterRef, target: RestoreTarget, unseal_commands: list[str]) -> str:
    """Return the hint for a restore that has installed its snapshot, and has given up waiting."""
    lines = ["the data is restored; do not restore it again"]
    if unseal_commands:
        lines += [_unseal_advice(target), *unseal_commands]
    if target.differences and target.access.lasting:
        lines.append(f"replace hasteward's token ({target.access.source}) by one of the restored cluster")
    lines.append(Suggestion("triage", cluster.flags))
    return Hint.of_lines(lines)


def _why_unhealthy(evidence: Evidence, analysis: Analysis, target: RestoreTarget) -> str:
    """Return why the cluster is not yet as healthy as before the restore, or "" if it is."""
    sealed = []
    unread = []
    for name in target.healthy_before:
        member = evidence.member(name)
        status = status_of(member)
        if member is not None and status is None:
            unread.append(name)
        elif status is not None and status.sealed:
            sealed.append(name)
    problems = []
    if sealed:
        problems.append(f"{', '.join(sealed)} {'is' if len(sealed) == 1 else 'are'} sealed")
    if unread:
        problems.append(f"{', '.join(unread)} cannot be read")
    if problems:
        return ", and ".join(problems)
    if not analysis.leader:
        return analysis.reason
    behind = [
        assessment.member
        for assessment in analysis.assessments
        if assessment.member in target.healthy_before and assessment.health.value != "healthy"
    ]
    return f"{', '.join(behind)} does not follow {analysis.leader}" if behind else ""

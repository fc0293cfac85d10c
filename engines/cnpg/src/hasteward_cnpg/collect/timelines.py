"""Finds the number of the next timeline: one that no member knows and no archive shows. Changes nothing."""

from __future__ import annotations

from hasteward import ClusterRef, EngineContext, Known, RunFailed, capture
from hasteward_cnpg.analyse.promotion import highest_timeline
from hasteward_cnpg.collect.login import login_of
from hasteward_cnpg.evidence.cluster import Evidence
from hasteward_cnpg.facts.timeline import PROBE, NextTimeline
from hasteward_cnpg.resources import pod_of
from hasteward_sql.postgresql import one_line, query

_RESTORE_COMMAND = "SELECT to_json(current_setting('restore_command'))"


def next_timeline(context: EngineContext, cluster: ClusterRef, evidence: Evidence) -> NextTimeline:
    """Return the lowest timeline that is above all members' timelines and has no archived history file.

    The archive is asked with the restore_command of a running member, preferably the primary, because
    operators since 1.28 hide newer timelines from replicas. If no server runs, the archive is not asked; if
    restore_command fails, the file counts as missing. Raises RunFailed if the probe itself fails.
    """
    first_candidate = highest_timeline(evidence) + 1
    running = [member for member in evidence.members if isinstance(member.server, Known)]
    running.sort(key=lambda member: not member.writes)
    if not running:
        return NextTimeline(first_candidate, "no server answers")
    pod = pod_of(cluster, running[0].name)
    restore_command = str(query(context, login_of(pod), _RESTORE_COMMAND) or "")
    if not restore_command:
        return NextTimeline(first_candidate, f"{pod.name} has no restore_command")
    answer = capture(
        context, pod, ["env", "LC_ALL=C", "sh", "-c", PROBE, "sh", restore_command, str(first_candidate)]
    )
    if answer.exit_status != 0 or not answer.stdout.strip().isdigit():
        raise RunFailed(
            f"the timelines in the WAL archive could not be read in {pod}:"
            f" {one_line(answer.stderr) or 'no message'}",
            hint="restore the access to the archive",
            code="plan.archive_unread",
        )
    return NextTimeline(int(answer.stdout))

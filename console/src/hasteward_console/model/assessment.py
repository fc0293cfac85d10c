"""Read the assessment in an answer of ``get status``. The console judges nothing itself. No I/O."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime

import hasteward as hw
from hasteward_console.model.overview import (
    Cluster,
    Overview,
    Protection,
    Reason,
    Repository,
    Uncovered,
    full_name,
    parse_time,
)
from hasteward_console.model.problem import Problem

_NO_TIMER = frozenset({"timer.dead", "timer.missing", "timer.not_found"})


def reasons_in(status: hw.Json, common: Sequence[str]) -> list[Reason]:
    """Return the status's reasons for attention. The `common` flags are added to their next commands."""
    return [
        Reason(
            cluster=full_name(row["cluster"]) if row["cluster"] else "",
            next=with_common_flags(row["next"], common),
            last_good=parse_time(row["lastGood"]),
            repository=row["repository"],
            about=row["about"],
            code=row["code"],
            summary=row["summary"],
            message=row["message"],
            hint=row["hint"],
            unread=row["unread"],
            gap=row["gap"],
        )
        for row in status["reasons"]
    ]


def uncovered_in(status: hw.Json, common: Sequence[str]) -> list[Uncovered]:
    """Return the data that no backup covers. The `common` flags are added to the next commands."""
    rows = status["uncovered"]
    return [Uncovered(row["name"], row["message"], with_common_flags(row["next"], common)) for row in rows]


def without_archive(status: hw.Json) -> set[str]:
    """Return the full names of the clusters that have no WAL archive or binary log, and need none."""
    return {full_name(note["cluster"]) for note in status["notes"] if note["code"] == "recovery.off"}


def timer_problem(status: hw.Json) -> str:
    """Return in a few words why nothing may start this machine's jobs; "" if something does."""
    rows = (*status["reasons"], *status["machineNotes"])
    return next((str(row["summary"]) for row in rows if row["code"] in _NO_TIMER), "")


def with_common_flags(command: str, common: Sequence[str]) -> str:
    """Append `common`, the console's own ``--config FILE``, to a suggested command, so that it can be pasted.

    Commands of other programs, and those that already name a configuration file, stay as they are.
    """
    value = hw.read_command(command) if common else None
    if isinstance(value, hw.Suggestion) and not value.has("--config"):
        return value.with_flags(hw.Flags.of_words(common))
    return command


def by_cluster(reasons: Iterable[Reason]) -> Mapping[str, Sequence[Reason]]:
    """Group the reasons by the full name of their cluster, without duplicates."""
    grouped = defaultdict(list)
    for reason in dict.fromkeys(reasons):
        grouped[reason.cluster].append(reason)
    return dict(grouped)


def protection_by_policy(policy: hw.Json | None, reasons: Sequence[Reason]) -> Protection | None:
    """Return a cluster's backup state by its `policy` in ``get status``; None if nothing is scheduled.

    `reasons` say why the cluster needs attention. Any that is not about its health makes the state "late".
    """
    backup_problem = next((reason.message for reason in reasons if not reason.of_health), "")
    if not policy or not (policy["name"] or policy["nextRun"] or backup_problem):
        return None
    proven = parse_time(policy["lastBackup"] or policy["lastNativeBackup"])
    if backup_problem:
        state = "late"
        why = backup_problem
    elif proven:
        state = "on-time"
        why = ""
    else:
        state = "missing"
        why = "no backup has been made yet"
    verified = parse_time(policy["lastVerified"])
    return Protection(
        state,
        why,
        proven,
        verified,
        due=parse_time(policy["nextRun"]),
        last_native_verified=parse_time(policy.get("lastNativeVerified")),
        last_tested=verified,
        unstarted="" if policy["managed"] else "no operator has taken it over",
    )


def overview_of(
    time: datetime | None,
    clusters: Iterable[Cluster],
    reasons: Iterable[Reason],
    *,
    repositories: tuple[Repository, ...],
    problems: Iterable[Problem],
    uncovered: Iterable[Uncovered],
) -> Overview:
    """Build the overview, worst cluster first. Reasons that no cluster shows are listed separately."""
    clusters = tuple(sorted(clusters, key=_worst_first))
    shown = {reason for cluster in clusters for reason in cluster.reasons}
    # Remove duplicates. For a repository the message is not compared, because two commands that
    # measure its free space at different moments report different numbers.
    other_reasons = {
        (reason.cluster, reason.about, reason.code, reason.repository or reason.message): reason
        for reason in reasons
        if reason not in shown
    }.values()
    problems = tuple(
        dict.fromkeys((*problems, *(_problem(reason, repositories) for reason in other_reasons)))
    )
    return Overview(
        time, clusters, repositories, problems, tuple(other_reasons), tuple(dict.fromkeys(uncovered))
    )


def _worst_first(cluster: Cluster) -> tuple[bool | str, ...]:
    """Return a sort key that puts the clusters with the most urgent problems first."""
    return (
        not cluster.reasons,
        all(reason.unread for reason in cluster.reasons),
        cluster.health.state != "split-brain",
        cluster.protection.state != "damaged",
        not any(reason.of_health for reason in cluster.reasons),
        cluster.retired,
        cluster.title,
        cluster.key,
    )


def _problem(reason: Reason, repositories: Iterable[Repository]) -> Problem:
    """Convert a reason to a problem. A damaged or failed repository gets the code ``repository.STATE``."""
    if reason.cluster:
        subject = reason.cluster
    elif reason.repository:
        subject = f"repository {reason.repository}"
    else:
        subject = reason.summary
    is_failed = any(
        repository.state == "failed" and repository.name.rpartition(":")[2] == reason.repository
        for repository in repositories
    )
    state = ""
    if reason.code == "check.damaged":
        state = "damaged"
    elif reason.code == "repository.unread" and is_failed:
        state = "failed"
    code = f"repository.{state}" if state else reason.code
    return Problem(code, f"{subject}: {reason.message}", reason.next)

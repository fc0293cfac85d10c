"""The verdict in an answer of ``get status``. The console shows it, and judges nothing itself. No I/O."""

from __future__ import annotations

import shlex
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime

import hasteward as hw
from hasteward_console.overview import (
    Cluster,
    Overview,
    Protection,
    Reason,
    Repository,
    Uncovered,
    full_name,
    when,
)
from hasteward_console.problem import Problem


def reasons_in(status: hw.Json, common: Sequence[str]) -> list[Reason]:
    """Its reasons. `common` are the flags that all our commands need."""
    return [
        Reason(
            cluster=full_name(row["cluster"]) if row["cluster"] else "",
            next=_completed(row["next"], common),
            last_good=when(row["lastGood"]),
            **{
                key: row[key]
                for key in ("repository", "about", "code", "summary", "message", "hint", "unread", "gap")
            },
        )
        for row in status["reasons"]
    ]


def uncovered_in(status: hw.Json, common: Sequence[str]) -> list[Uncovered]:
    """What no backup covers."""
    rows = status["uncovered"]
    return [Uncovered(row["name"], row["message"], _completed(row["next"], common)) for row in rows]


def _completed(command: str, common: Sequence[str]) -> str:
    is_lacking = common and command.startswith("hasteward ") and "--config" not in command
    return f"{command} {shlex.join(common)}" if is_lacking else command


def by_cluster(reasons: Iterable[Reason]) -> Mapping[str, Sequence[Reason]]:
    """By the full names of their clusters, each once."""
    found = defaultdict(list)
    for reason in dict.fromkeys(reasons):
        found[reason.cluster].append(reason)
    return dict(found)


def promised(policy: hw.Json | None, reasons: Sequence[Reason]) -> Protection | None:
    """The backups of a cluster by its `policy` in ``get status``; None if none are scheduled."""
    unkept = next((reason.message for reason in reasons if not reason.of_health), "")
    if not policy or not (policy["name"] or policy["nextRun"] or unkept):
        return None
    proven = when(policy["lastBackup"] or policy["lastNativeBackup"])
    state, why = ("on-time", "") if proven else ("missing", "no backup has been made yet")
    state, why = ("late", unkept) if unkept else (state, why)
    verified, native = when(policy["lastVerified"]), when(policy.get("lastNativeVerified"))
    return Protection(state, why, proven, verified, due=when(policy["nextRun"]), last_native_verified=native)


def overview_of(
    time: datetime | None,
    clusters: Iterable[Cluster],
    reasons: Iterable[Reason],
    *,
    repositories: tuple[Repository, ...],
    problems: Iterable[Problem],
    uncovered: Iterable[Uncovered],
) -> Overview:
    """No reason is lost: those that none of the clusters has are the overview's own."""
    clusters = tuple(sorted(clusters, key=_worst_first))
    shown = {reason for cluster in clusters for reason in cluster.reasons}
    # two answers measure the free space of a repository at different moments
    own = {
        (reason.cluster, reason.about, reason.code, reason.repository or reason.message): reason
        for reason in reasons
        if reason not in shown
    }.values()
    problems = tuple(dict.fromkeys((*problems, *(_problem(reason, repositories) for reason in own))))
    return Overview(time, clusters, repositories, problems, tuple(own), tuple(dict.fromkeys(uncovered)))


def _worst_first(cluster: Cluster) -> tuple[bool | str, ...]:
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
    """The code for a repository that is damaged or cannot be read has its state."""
    subject = reason.cluster or (f"repository {reason.repository}" if reason.repository else reason.summary)
    is_failed = any(
        repository.state == "failed" and repository.name.rpartition(":")[2] == reason.repository
        for repository in repositories
    )
    state = {"check.damaged": "damaged", "repository.unread": "failed" if is_failed else ""}.get(reason.code)
    code = f"repository.{state}" if state else reason.code
    return Problem(code, f"{subject}: {reason.message}", reason.next)

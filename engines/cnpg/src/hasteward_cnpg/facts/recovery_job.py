"""What the pods of a scratch Cluster and the log of its recovery Job say. Pure."""

from __future__ import annotations

import re
from datetime import datetime

from hasteward import HastewardError, Json, Refused, Untried
from hasteward_cnpg.facts.logs import last_error
from hasteward_cnpg.facts.objects import mapping, name_of, parse_pod
from hasteward_cnpg.facts.redaction import without_secrets

#: the faults of an archive, in the words of PostgreSQL, the operator and barman
_BROKEN = re.compile(
    "recovery ended before|WAL ends before|stop point is before|could not locate|timeline|has wrong size"
    "|no target backup found|no backup found|WAL not found|different database system|incorrect checksum"
)
_BARMAN = re.compile(r"ERROR: ((?:Barman cloud|Can't connect|Bucket) [^\"\\]+)")


def logged_commit(log: str) -> datetime | None:
    """The time of the last commit, once the replay has ended."""
    found = re.search(r'"message": ?"last completed transaction was at log time ([^"]+)"', log)
    return datetime.fromisoformat(found[1]) if found else None


def state_of(pod: Json) -> str:
    """The phase, with what keeps the pod from running."""
    facts, status = parse_pod(pod), mapping(pod.get("status"))
    containers = (*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ()))
    states = (state for row in containers for state in mapping(row.get("state")).values())
    reasons = (facts.unplaced, facts.reason, *(mapping(state).get("reason") for state in states))
    why = next((f" ({reason})" for reason in reasons if reason and reason != "Completed"), "")
    return f"pod {name_of(pod)} is {facts.phase}{why}"


def failure_of(pod: Json, log: str) -> HastewardError | None:
    """Why the Job will never succeed; it would start over, or wait, without end."""
    if low := re.search(r"(\w+) = \d+ is a lower setting than on the primary[^\"\d]*(\d+)", log):
        return Untried(
            f"the WAL was written with {low[1]} = {low[2]}, and its replay needs as much",
            hint=f"--scratch-setting {low[1]}={low[2]}",
            code="recovery.scratch",
        )
    if parse_pod(pod).phase != "Failed":
        return None
    if "No space left on device" in log:
        return Untried(
            "a volume of the scratch Cluster is full; it has the size that the source declares",
            hint="enlarge spec.storage.size or spec.walStorage.size of the Cluster",
            code="recovery.space",
        )
    # if the replay fails early, this line follows the server's own, and would hide it
    lines = (line for line in log.splitlines() if "pg_ctl: could not start server" not in line)
    why = last_error(lines) or state_of(pod)
    # the operator reports only barman's exit status, and PostgreSQL takes its failure for the end of the WAL
    if errors := _BARMAN.findall(log):
        why += f" ({without_secrets(errors[-1])})"
    if not _BROKEN.search(why) or "Can't connect" in why:
        return Untried(
            f"the recovery Job failed: {why}",
            hint="check that a new Cluster in this namespace can reach and read the object store",
            code="recovery.scratch",
        )
    segments, time = re.findall(r'restored log file \\"(\w{24})', log), logged_commit(log)
    read = f"; the last WAL file that could be read is {segments[-1]}" if segments else ""
    before = f"before {time}, or " if time else ""
    return Refused(
        f"the archive does not lead to that moment: {why}{read}",
        hint=f"restore --at needs a time {before}after a later base backup; take one if there is none",
        code="recovery.not_reached",
    )

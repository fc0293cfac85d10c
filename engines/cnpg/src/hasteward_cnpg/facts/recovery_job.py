"""What the pods of a scratch Cluster and the log of its recovery say. Pure.

Up to CloudNativePG 1.30 a Job recovers the data; from 1.31 on, an init container of the instance's pod does.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from datetime import datetime

from hasteward import HastewardError, Json, Refused, Untried
from hasteward_cnpg.facts.logs import last_error
from hasteward_cnpg.facts.objects import mapping, name_of, parse_pod
from hasteward_cnpg.facts.redaction import without_secrets
from hasteward_cnpg.resources import BOOTSTRAP_CONTAINER, LABEL_JOB_ROLE

#: the container of the Barman Cloud plugin, which runs barman and logs its errors
SIDECAR = "plugin-barman-cloud"
UPGRADE_PLUGIN = "upgrade the Barman Cloud plugin to 0.15 or newer, which CloudNativePG 1.31 needs to recover"

#: the faults of an archive, in the words of PostgreSQL, the operator and barman
_BROKEN = re.compile(
    "recovery ended before|WAL ends before|stop point is before|could not locate|timeline|has wrong size"
    "|no target backup found|no backup found|WAL not found|different database system|incorrect checksum"
)
_BARMAN = re.compile(r"ERROR: ((?:Barman cloud|Can't connect|Bucket) [^\"\\]+)")


@dataclass(frozen=True, slots=True)
class RecoveryContainer:
    """The container that replays the archive. `failures` counts its attempts that have failed; it is 0 once
    an attempt has succeeded. `ending` is the kubelet's reason for the last failure, such as ``OOMKilled``.
    """

    name: str
    is_running: bool
    failures: int
    ending: str = ""


def recovery_container(pod: Json) -> RecoveryContainer | None:
    """Return the pod's recovery container, or None if the pod only serves."""
    if role := pod["metadata"]["labels"].get(LABEL_JOB_ROLE):
        phase = parse_pod(pod).phase
        return RecoveryContainer(role, is_running=phase == "Running", failures=int(phase == "Failed"))
    for status in mapping(pod.get("status")).get("initContainerStatuses", ()):
        if status["name"] == BOOTSTRAP_CONTAINER:
            return _init_container(status)
    return None


def _init_container(status: Json) -> RecoveryContainer:
    """The kubelet restarts an init container that fails, and the pod stays Pending."""
    state = mapping(status.get("state"))
    is_running = "running" in state
    last_end = mapping(state.get("terminated") or mapping(status.get("lastState")).get("terminated"))
    if not last_end.get("exitCode"):
        return RecoveryContainer(BOOTSTRAP_CONTAINER, is_running, failures=0)
    restarts = status.get("restartCount", 0)
    failures = restarts if is_running else restarts + 1
    return RecoveryContainer(BOOTSTRAP_CONTAINER, is_running, failures, last_end.get("reason", ""))


def _has_failed(pod: Json, log: str) -> bool:
    """Whether the recovery has failed for good.

    An init container can start before the operator has prepared all that it needs. So it gets a second
    attempt, unless its log shows that the restore itself has failed.
    """
    if parse_pod(pod).phase == "Failed":
        return True
    container = recovery_container(pod)
    if container is None or not container.failures:
        return False
    return container.failures > 1 or "Error while restoring a backup" in log


def logged_commit(log: str) -> datetime | None:
    """The time of the last commit, once the replay has ended."""
    found = re.search(r'"message": ?"last completed transaction was at log time ([^"]+)"', log)
    return datetime.fromisoformat(found[1]) if found else None


def state_of(pod: Json) -> str:
    """The phase, with what keeps the pod from running."""
    container = recovery_container(pod)
    if container and container.name == BOOTSTRAP_CONTAINER:
        if container.failures:
            return f"container {BOOTSTRAP_CONTAINER} of pod {name_of(pod)} has failed ({container.ending})"
        if container.is_running:
            return f"container {BOOTSTRAP_CONTAINER} of pod {name_of(pod)} is Running"
    facts, status = parse_pod(pod), mapping(pod.get("status"))
    containers = (*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ()))
    states = (state for row in containers for state in mapping(row.get("state")).values())
    reasons = (facts.unplaced, facts.reason, *(mapping(state).get("reason") for state in states))
    why = next((f" ({reason})" for reason in reasons if reason and reason != "Completed"), "")
    return f"pod {name_of(pod)} is {facts.phase}{why}"


def failure_of(pod: Json, log: str, sidecar_log: str = "") -> HastewardError | None:
    """Why the recovery will never succeed; it would start over, or wait, without end."""
    if low := re.search(r"(\w+) = \d+ is a lower setting than on the primary[^\"\d]*(\d+)", log):
        return Untried(
            f"the WAL was written with {low[1]} = {low[2]}, and its replay needs as much",
            hint=f"--scratch-setting {low[1]}={low[2]}",
            code="recovery.scratch",
        )
    if not _has_failed(pod, log):
        return None
    if "no plugin supports the restore job hooks" in log:
        return Untried(
            f"no plugin in pod {name_of(pod)} can restore a backup",
            hint=UPGRADE_PLUGIN,
            code="recovery.scratch",
        )
    both_logs = f"{log}\n{sidecar_log}"
    if "No space left on device" in both_logs:
        return Untried(
            "a volume of the scratch Cluster is full; it has the size that the source declares",
            hint="enlarge spec.storage.size or spec.walStorage.size of the Cluster",
            code="recovery.space",
        )
    # if the replay fails early, this line follows the server's own, and would hide it
    lines = (line for line in log.splitlines() if "pg_ctl: could not start server" not in line)
    why = last_error(lines) or state_of(pod)
    # the operator reports only barman's exit status, and PostgreSQL takes its failure for the end of the WAL
    if errors := _BARMAN.findall(both_logs):
        why += f" ({without_secrets(errors[-1])})"
    if not _BROKEN.search(why) or "Can't connect" in why:
        return Untried(
            f"the operator's recovery failed: {why}",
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

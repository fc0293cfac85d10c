"""Reads the progress or failure of a scratch Cluster's recovery from its pods and their logs. Pure.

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
_ARCHIVE_FAULT = re.compile(
    "recovery ended before|WAL ends before|stop point is before|could not locate|timeline|has wrong size"
    "|no target backup found|no backup found|WAL not found|different database system|incorrect checksum"
)
_BARMAN_ERROR = re.compile(r"ERROR: ((?:Barman cloud|Can't connect|Bucket) [^\"\\]+)")


@dataclass(frozen=True, slots=True)
class RecoveryContainer:
    """The container that replays the archive.

    `failures` counts its failed attempts; it is 0 once an attempt has succeeded. `ending` is the kubelet's
    reason for the last failure, such as ``OOMKilled``.
    """

    name: str
    is_running: bool
    failures: int
    ending: str = ""


def recovery_container(pod: Json) -> RecoveryContainer | None:
    """Return the container that replays the archive, or None if the pod only runs the server.

    Up to CloudNativePG 1.30 it is the container of a Job's pod; from 1.31 on, an init container.
    """
    if role := pod["metadata"]["labels"].get(LABEL_JOB_ROLE):
        phase = parse_pod(pod).phase
        return RecoveryContainer(role, is_running=phase == "Running", failures=int(phase == "Failed"))
    for status in mapping(pod.get("status")).get("initContainerStatuses", ()):
        if status["name"] == BOOTSTRAP_CONTAINER:
            return _parse_init_container(status)
    return None


def _parse_init_container(status: Json) -> RecoveryContainer:
    """Parse the status of the init container that replays the archive, and count its failed attempts.

    The pod's phase does not show them: the kubelet restarts a failed init container, and the pod stays
    Pending.
    """
    state = mapping(status.get("state"))
    is_running = "running" in state
    last_end = mapping(state.get("terminated") or mapping(status.get("lastState")).get("terminated"))
    if not last_end.get("exitCode"):
        return RecoveryContainer(BOOTSTRAP_CONTAINER, is_running, failures=0)
    restarts = status.get("restartCount", 0)
    # Each restart follows a failure. A container that is not running has failed once more since.
    failures = restarts if is_running else restarts + 1
    return RecoveryContainer(BOOTSTRAP_CONTAINER, is_running, failures, last_end.get("reason", ""))


def _has_failed(pod: Json, log: str) -> bool:
    """Return whether the recovery has failed for good.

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
    """Return the time of the last replayed commit, or None: the server logs it when the replay ends."""
    match = re.search(r'"message": ?"last completed transaction was at log time ([^"]+)"', log)
    return datetime.fromisoformat(match[1]) if match else None


def describe_recovery_pod(pod: Json) -> str:
    """Describe the state of a recovery pod for the user, as in ``pod x is Pending (ImagePullBackOff)``."""
    container = recovery_container(pod)
    if container and container.name == BOOTSTRAP_CONTAINER:
        if container.failures:
            return f"container {BOOTSTRAP_CONTAINER} of pod {name_of(pod)} has failed ({container.ending})"
        if container.is_running:
            return f"container {BOOTSTRAP_CONTAINER} of pod {name_of(pod)} is Running"
    facts = parse_pod(pod)
    description = f"pod {name_of(pod)} is {facts.phase}"
    for reason in (facts.unplaced, facts.reason, *_container_reasons(pod)):
        if reason and reason != "Completed":
            return f"{description} ({reason})"
    return description


def _container_reasons(pod: Json) -> list[str | None]:
    """Return the kubelet's reason for the state of each container, init containers first."""
    status = mapping(pod.get("status"))
    reasons = []
    for container in (*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ())):
        for state in mapping(container.get("state")).values():
            reasons.append(mapping(state).get("reason"))
    return reasons


def failure_of(pod: Json, log: str, sidecar_log: str = "") -> HastewardError | None:
    """Return the error to raise if the recovery in `pod` can never succeed, or None if it still may.

    Left alone, such a recovery would restart or wait forever. The error is Refused if the archive itself is
    at fault, and Untried if the scratch Cluster or its access to the archive is.
    """
    if too_low := re.search(r"(\w+) = \d+ is a lower setting than on the primary[^\"\d]*(\d+)", log):
        setting, required = too_low.groups()
        return Untried(
            f"the WAL was written with {setting} = {required}, and its replay needs as much",
            hint=f"--scratch-setting {setting}={required}",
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
    # if the replay fails early, pg_ctl's error follows the server's own error and would hide it
    lines = (line for line in log.splitlines() if "pg_ctl: could not start server" not in line)
    why = last_error(lines) or describe_recovery_pod(pod)
    # the operator reports only barman's exit status, and PostgreSQL takes its failure for the end of the WAL
    if errors := _BARMAN_ERROR.findall(both_logs):
        why += f" ({without_secrets(errors[-1])})"
    if not _ARCHIVE_FAULT.search(why) or "Can't connect" in why:
        return Untried(
            f"the operator's recovery failed: {why}",
            hint="check that a new Cluster in this namespace can reach and read the object store",
            code="recovery.scratch",
        )
    return _target_not_reached(why, log)


def _target_not_reached(why: str, log: str) -> Refused:
    """Return the error for an archive that does not lead to the target, saying how far the replay got."""
    segments = re.findall(r'restored log file \\"(\w{24})', log)
    last_commit = logged_commit(log)
    last_segment_note = f"; the last WAL file that could be read is {segments[-1]}" if segments else ""
    before = f"before {last_commit}, or " if last_commit else ""
    return Refused(
        f"the WAL archive does not reach that point in time: {why}{last_segment_note}",
        hint=f"restore --at needs a time {before}after a later base backup; take one if there is none",
        code="recovery.not_reached",
    )

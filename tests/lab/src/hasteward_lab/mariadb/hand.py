"""Galera-specific helpers for tests: manipulate and inspect a cluster."""

from __future__ import annotations

import contextlib
import time
from typing import TYPE_CHECKING, Any

from hasteward_lab.state import LabError

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from hasteward_lab.lab import Lab

Object = dict[str, Any]

_STATUS = "SHOW GLOBAL STATUS LIKE 'wsrep\\_%'"


def wsrep(lab: Lab, pod: str) -> dict[str, str]:
    """Return a member's status variables without their `wsrep_` prefix; raise LabError if unreachable."""
    rows = (line.partition("\t") for line in lab.mariadb(pod, _STATUS).splitlines())
    return {name.lower().removeprefix("wsrep_"): value for name, _, value in rows}


def told(lab: Lab, pod: str) -> str:
    """Return a member's state and cluster size, such as `Synced 3` or `non-Primary 1`; "" if unreachable."""
    try:
        status = wsrep(lab, pod)
    except LabError:
        return ""
    if status["cluster_status"] == "Primary":
        return f"{status['local_state_comment']} {status['cluster_size']}"
    return f"{status['cluster_status']} {status['cluster_size']}"


def state(lab: Lab, pod: str) -> Object:
    """Describe Galera's files on a member's volumes, even if the pod is gone. `Look.state` lists the keys."""
    response: Object = _call_galera_endpoint(lab, "state", pod)
    return response


def position(lab: Lab, pod: str) -> tuple[str, int]:
    """Return the UUID and seqno that `--wsrep-recover` finds in a copy of a member's data.

    Raise LabError if the data cannot be read.
    """
    response = _call_galera_endpoint(lab, "position", pod)
    if "reason" in response:
        raise LabError(f"{pod}: {response['reason']}")
    return str(response["uuid"]), int(response["seqno"])


def rows(lab: Lab, pod: str, schema: str, table: str, column: str) -> list[str]:
    """Return the distinct values of a column in a recovered copy of a member's data.

    Raise LabError if the data cannot be read.
    """
    response = _call_galera_endpoint(lab, "rows", pod, schema=schema, table=table, column=column)
    if "reason" in response:
        raise LabError(f"{pod}: {response['reason']}")
    values: list[str] = response["rows"]
    return values


def scale(lab: Lab, replicas: int) -> None:
    """Scale the StatefulSet, and wait until exactly `replicas` member pods exist."""
    path = f"/apis/apps/v1/namespaces/{lab.namespace}/statefulsets/{lab.cluster}/scale"
    lab.client.call("PATCH", path, {"spec": {"replicas": replicas}})
    lab.wait(lambda: len([pod for pod in lab.pods if _is_member(lab, pod)]) == replicas)


def delete_all_pods(lab: Lab, order: Sequence[str]) -> None:
    """Stop the members cleanly in this `order`, replace their pods, and leave the operator down.

    The new servers wait for a Primary component, and have reset their seqno to -1. Once it is up,
    mariadb-operator 26.6 bootstraps the member that stopped last with that seqno, so under a new UUID.
    """
    lab.operator_down()
    for pod in order:
        if told(lab, pod):
            lab.shut_down(pod)
    for pod in order:
        lab.delete_pod(pod)
    lab.wait(lambda: all(state(lab, pod)["grastate"]["seqno"] == -1 for pod in order), 120)


def suspend(lab: Lab, *, on: bool = True) -> None:
    """Suspend the MariaDB, or resume it."""
    lab.client.call("PATCH", lab.cluster_path, {"spec": {"suspend": on}})


def webhook(lab: Lab, *, up: bool) -> None:
    """Start or stop the operator's webhook."""
    lab.client.lab("POST", "webhook", {"up": up})


def condition(lab: Lab, kind: str, field: str = "status") -> str:
    """Return a field of the MariaDB's condition of type `kind`, or "" if the condition is not set."""
    for row in lab.cluster_object().get("status", {}).get("conditions", []):
        if row["type"] == kind:
            return str(row[field])
    return ""


def latch(lab: Lab, *, on: bool = True) -> None:
    """Set GaleraReady=False, which puts the operator into recovery, or clear it with `on=False`."""
    conditions = lab.cluster_object()["status"]["conditions"]
    for row in conditions:
        if row["type"] != "GaleraReady":
            continue
        if on:
            row.update(status="False", reason="GaleraNotReady", message="Galera not ready")
        else:
            row.update(status="True", reason="GaleraReady", message="Galera ready")
    lab.client.call("PATCH", f"{lab.cluster_path}/status", {"status": {"conditions": conditions}})


def healthy(lab: Lab, timeout: float = 60.0) -> None:
    """Wait until the operator reports the cluster healthy and every member is Synced.

    On a busy machine a joiner may be killed during a state transfer, and its donor then hangs. Such a donor
    is killed once.
    """
    members = int(lab.cluster_object()["spec"]["replicas"])
    deadline = time.monotonic() + timeout
    kill_donor_at = time.monotonic() + timeout / 3
    wanted = f"Synced {members}"
    names = [f"{lab.cluster}-{number}" for number in range(members)]
    while True:
        is_reported_ready = condition(lab, "GaleraReady") == condition(lab, "Ready") == "True"
        states = {name: told(lab, name) for name in names}
        unsynced = [name for name in names if states[name] != wanted]
        if is_reported_ready and not unsynced:
            return
        if time.monotonic() > deadline:
            raise LabError(f"not healthy after {timeout:g} s: {states}")
        is_only_donor_left = len(unsynced) == 1 and states[unsynced[0]].startswith("Donor")
        if is_only_donor_left and time.monotonic() > kill_donor_at:
            lab.kill(unsynced[0])
            deadline = time.monotonic() + timeout
            kill_donor_at = deadline
        time.sleep(0.1)


@contextlib.contextmanager
def well(**options: Any) -> Iterator[Lab]:
    """Start a Galera lab and wait until it is healthy."""
    from hasteward_lab.lab import Lab

    with Lab.up(part="mariadb", **options) as lab:
        healthy(lab)
        yield lab


def _is_member(lab: Lab, pod: str) -> bool:
    return pod.removeprefix(f"{lab.cluster}-").isdigit()


def _call_galera_endpoint(lab: Lab, action: str, pod: str, **more: str) -> Any:
    return lab.client.lab("POST", f"galera/{action}", {"pod": pod, **more})

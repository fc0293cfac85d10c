"""The Lease that keeps two runs from working on one cluster.

A run that has lost the Lease without noticing is stopped by the resourceVersion of what it writes.

The holder's identity names host, boot, process and PID namespace, so a run on the same machine can tell at
once that the holder is dead. From another machine or container, a Lease counts as abandoned only if it has
expired by our clock **and** was not renewed while we watched.
"""

from __future__ import annotations

import contextlib
import os
import platform
import re
from collections.abc import Iterator
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError, Refused
from hasteward.domain.events import Warned
from hasteward.domain.kubernetes_objects import parse_timestamp
from hasteward.domain.lock_holder import describe_holder, holder_facts, work_words
from hasteward.domain.suggestion import Hint, Suggestion, kubectl
from hasteward.pipelines.common.waiting import Wait
from hasteward.ports.context import EngineContext
from hasteward.ports.kubernetes import LEASES, ApiConflict, ApiForbidden, ApiNotFound, Json, Kubernetes

DURATION_SECONDS = 60
RENEW_SECONDS = 15
#: the index of the start time in /proc/PID/stat, counted from the field after the command
_START_TIME_FIELD = 19
#: the name of a Job's pod ends with this many random characters
_POD_SUFFIX_LENGTH = 5


def lease_name(cluster: ClusterRef) -> str:
    """Return the name of the cluster's Lease object."""
    return f"hasteward-{cluster.engine}-{cluster.name}"


def _boot_id() -> str:
    """Return the beginning of the kernel's boot id, which changes with every reboot, or "unknown"."""
    try:
        return Path("/proc/sys/kernel/random/boot_id").read_text(encoding="ascii").strip()[:13]
    except OSError:
        return "unknown"


def _pid_namespace() -> str:
    """Return the inode number that identifies this process's PID namespace, or "unknown"."""
    try:
        return str(Path("/proc/self/ns/pid").stat().st_ino)
    except OSError:
        return "unknown"


def _start_time(pid: int) -> str:
    """Return a process's start time in clock ticks, or "" if it does not exist or is a zombie.

    The start time distinguishes the process from a later process with the same id.
    """
    try:
        stat = Path(f"/proc/{pid}/stat").read_text(encoding="ascii")
    except OSError:
        return ""
    # "PID (COMMAND) STATE ...", where the command may contain spaces and parentheses
    fields = stat.rpartition(")")[2].split()
    state = fields[0]
    return "" if state in {"Z", "X"} else fields[_START_TIME_FIELD]


def holder_of(run: str) -> str:
    """Return the holder identity of this process for `run`.

    From it, another process on the same machine can tell whether this process is still alive.
    """
    pid = os.getpid()
    process = f"pid={pid} start={_start_time(pid)} pidns={_pid_namespace()}"
    return f"run={run} host={platform.node()} boot={_boot_id()} {process}"


def is_dead_here(holder: str) -> bool:
    """Return whether the `holder` of a Lease is a process of this machine that is known to be dead.

    `holder` is ``run=... host=... boot=... pid=... start=... pidns=...``. A holder on another host, from
    before the last boot or in another PID namespace cannot be checked, and gives False.
    """
    facts = holder_facts(holder)
    if facts.get("host") != platform.node() or facts.get("boot") != _boot_id() or _boot_id() == "unknown":
        return False
    # A container can have the host's name, but its process ids mean nothing here. 0.1.0 wrote no namespace.
    if facts.get("pidns") not in {None, _pid_namespace()}:
        return False
    pid = facts.get("pid", "")
    return pid.isdigit() and _start_time(int(pid)) != facts.get("start")


def _format_time(moment: datetime) -> str:
    return moment.strftime("%Y-%m-%dT%H:%M:%S.%fZ")


def _spec_of(lease: Json) -> Json:
    return lease.get("spec") or {}


def _with_spec(lease: Json, changes: Json) -> Json:
    """Return a copy of the Lease object with `changes` applied to its spec."""
    return lease | {"spec": lease["spec"] | changes}


class Lease:
    """A held Lease, renewed in the background until it is released."""

    def __init__(self, context: EngineContext, cluster: ClusterRef, body: Json) -> None:
        """Start renewing `body`, the Lease object that this run has just acquired."""
        self._context = context
        self._cluster = cluster
        self._body = body
        self._is_lost = False
        self._renewed_at = context.clock.monotonic()
        self._end_renewal = context.clock.every(RENEW_SECONDS, self._renew)

    def check(self) -> None:
        """Raise Refused if another run may have taken the Lease. Call this before every destructive act."""
        if self._is_lost:
            raise Refused(
                f"another run has taken the Lease on {self._cluster}",
                hint=Hint(
                    kubectl(f"get lease {lease_name(self._cluster)} -n {self._cluster.namespace} -o yaml"),
                    "   # wait until that run has ended",
                ),
                code="lease.lost",
            )
        elapsed = self._context.clock.monotonic() - self._renewed_at
        if elapsed > DURATION_SECONDS:
            raise Refused(
                f"the Lease on {self._cluster} was not renewed for {elapsed:.0f} s; another run may have it",
                hint=Hint(
                    Suggestion("repair", self._cluster.flags),
                    "   # finishes a repair; anything else: run it again",
                ),
                code="lease.lost",
            )

    def _renew(self) -> None:
        """Renew the Lease. A failure only warns; `check` stops the run if the Lease then expires."""
        try:
            self._write(renewTime=_format_time(self._context.clock.now()))
            self._renewed_at = self._context.clock.monotonic()
        except HastewardError as error:
            self._context.reporter.emit(
                Warned(
                    "lease.renew", f"the Lease was not renewed: {error.message}; the run stops if it expires"
                )
            )

    def release(self) -> None:
        """Release the Lease. If that fails, the next run only has to wait longer."""
        self._end_renewal()
        with contextlib.suppress(HastewardError):
            self._write(holderIdentity="", leaseDurationSeconds=1)

    def _write(self, **changes: Any) -> None:
        """Apply `changes` to the Lease's spec. Raise ApiConflict if another run has taken the Lease."""
        api = self._context.kubernetes
        namespace = self._cluster.namespace
        name = lease_name(self._cluster)
        try:
            self._body = api.replace(LEASES, namespace, name, _with_spec(self._body, changes))
        except ApiConflict:
            # An earlier change of ours may have been carried out although its answer was lost.
            current = api.get(LEASES, namespace, name)
            if _spec_of(current).get("holderIdentity") != self._body["spec"]["holderIdentity"]:
                self._is_lost = True
                raise
            self._body = api.replace(LEASES, namespace, name, _with_spec(current, changes))


def _is_abandoned(context: EngineContext, cluster: ClusterRef, lease: Json) -> bool:
    """Return whether the Lease may be taken over: it is free, or its holder is dead.

    Clocks can differ, so an expired Lease is first watched to see whether it is renewed. A Lease of another
    pod of our own Job is watched until it expires.
    """
    spec = _spec_of(lease)
    holder = str(spec.get("holderIdentity") or "")
    if not holder or is_dead_here(holder):
        return True
    renewed = parse_timestamp(spec.get("renewTime"))
    duration = timedelta(seconds=int(spec.get("leaseDurationSeconds") or DURATION_SECONDS))
    # abs(): a time far in the future comes from a wrong clock, and does not keep the Lease valid
    age = duration if renewed is None else abs(context.clock.now() - renewed)
    has_expired = age >= duration
    if not has_expired and not _is_sibling(holder):
        return False
    state = "has expired" if has_expired else "may be that of a killed pod of this Job"
    text = f"the Lease of {describe_holder(holder)} {state}; waiting to see whether it is renewed"
    context.reporter.emit(Warned("lease.expired", text))
    pauses: list[float] = [RENEW_SECONDS + 5]
    if not has_expired:
        pauses.append((duration - age).total_seconds())
    wait = Wait(context, "lease", "a sign of life from the run that holds the Lease")
    for seconds in pauses:
        wait.sleep(seconds)
        current = context.kubernetes.get(LEASES, cluster.namespace, lease_name(cluster))
        if _spec_of(current).get("renewTime") != spec.get("renewTime"):
            return False
    return True


def _is_sibling(holder: str) -> bool:
    """Return whether the Lease's holder seems to be another pod of our own Job, judged by the host names.

    Kubernetes replaces a killed pod within seconds, so refusing at once would use up the Job's retries before
    the Lease expires.
    """
    our_host = platform.node()
    match = re.search(r"\bhost=(\S+)", holder)
    if match is None or "-" not in our_host:
        return False
    their_host = match[1]
    return their_host != our_host and their_host[:-_POD_SUFFIX_LENGTH] == our_host[:-_POD_SUFFIX_LENGTH]


def lease_holder(kubernetes: Kubernetes, cluster: ClusterRef, now: datetime) -> str:
    """Return the holder of the cluster's Lease, or "" if the Lease is missing, free or expired."""
    try:
        spec = kubernetes.get(LEASES, cluster.namespace, lease_name(cluster)).get("spec") or {}
    except ApiNotFound:
        return ""
    renewed = parse_timestamp(spec.get("renewTime"))
    holder = str(spec.get("holderIdentity") or "")
    duration = timedelta(seconds=int(spec.get("leaseDurationSeconds") or DURATION_SECONDS))
    return holder if renewed is not None and abs(now - renewed) < duration else ""


def lease_annotation(context: EngineContext, cluster: ClusterRef, key: str) -> str:
    """Return an annotation of the cluster's Lease; "" if there is none."""
    try:
        lease = context.kubernetes.get(LEASES, cluster.namespace, lease_name(cluster))
    except ApiNotFound, ApiForbidden:
        # A user who may not read the Lease cannot take it either, and so can only make a plan.
        return ""
    return str((lease["metadata"].get("annotations") or {}).get(key, ""))


def annotate_lease(context: EngineContext, cluster: ClusterRef, key: str, text: str) -> None:
    """Set an annotation of the cluster's Lease, which must be held."""
    name = lease_name(cluster)

    def write() -> None:
        context.check_lease()
        lease = context.kubernetes.get(LEASES, cluster.namespace, name)
        annotations = (lease["metadata"].get("annotations") or {}) | {key: text}
        metadata = lease["metadata"] | {"annotations": annotations}
        context.kubernetes.replace(LEASES, cluster.namespace, name, lease | {"metadata": metadata})

    try:
        write()
    except ApiConflict:  # our own background renewal has changed the Lease meanwhile
        write()


def _acquire(context: EngineContext, cluster: ClusterRef) -> Json:
    """Create the cluster's Lease or take it over, and return it. Raise Refused if another run holds it."""
    api = context.kubernetes
    namespace = cluster.namespace
    name = lease_name(cluster)
    now = _format_time(context.clock.now())
    run = context.run
    spec = {
        "holderIdentity": f"{holder_of(run.id)} {work_words(run.command, run.started)}",
        "leaseDurationSeconds": DURATION_SECONDS,
        "acquireTime": now,
        "renewTime": now,
    }
    try:
        existing = api.get(LEASES, namespace, name)
    except ApiNotFound:
        body = {
            "apiVersion": "coordination.k8s.io/v1",
            "kind": "Lease",
            "metadata": {"name": name, "namespace": namespace},
            "spec": spec | {"leaseTransitions": 0},
        }
        return api.create(LEASES, namespace, body)
    if not _is_abandoned(context, cluster, existing):
        holder = describe_holder(str(_spec_of(existing).get("holderIdentity")))
        raise Refused(
            f"another run is working on {cluster}: {holder}",
            hint="run the same command again when that run has ended",
            code="lease.held",
        )
    transitions = int(_spec_of(existing).get("leaseTransitions") or 0) + 1
    return api.replace(LEASES, namespace, name, existing | {"spec": spec | {"leaseTransitions": transitions}})


@contextlib.contextmanager
def hold_lease(context: EngineContext, cluster: ClusterRef) -> Iterator[Lease]:
    """Hold the cluster's Lease for the duration of the block.

    Raises Refused (``lease.held``) if another run holds it.
    """
    try:
        body = _acquire(context, cluster)
    except ApiConflict as error:
        raise Refused(
            f"another run took the Lease on {cluster} at the same moment",
            hint="wait for it to end, and run this again",
            code="lease.held",
        ) from error
    lease = Lease(context, cluster, body)
    try:
        yield lease
    finally:
        lease.release()


@contextlib.contextmanager
def temporary_lease(context: EngineContext, scratch: ClusterRef) -> Iterator[None]:
    """Hold the Lease of a scratch cluster for the duration of the block, and delete the Lease afterwards.

    If a run that was just killed on another machine holds the Lease, this waits for it to expire. Raises
    Refused (``lease.held``) only if another run is seen to renew the Lease.
    """
    lease = _acquire_unless_renewed(context, scratch)
    try:
        yield
    finally:
        lease.release()
        with contextlib.suppress(HastewardError):
            context.kubernetes.delete(LEASES, scratch.namespace, lease_name(scratch))


def _acquire_unless_renewed(context: EngineContext, scratch: ClusterRef) -> Lease:
    """Retry taking the Lease every second. Raise Refused once a renewal shows that its holder is alive."""
    renew_times: set[str] = set()
    wait = Wait(context, "lease", f"the Lease on {scratch.name} to be renewed or to expire")
    while True:
        try:
            return Lease(context, scratch, _acquire(context, scratch))
        except Refused:
            if not renew_times:
                text = f"waiting to see whether the run that made {scratch.name} is alive"
                context.reporter.emit(Warned("lease.watched", text))
            with contextlib.suppress(ApiNotFound):
                current = context.kubernetes.get(LEASES, scratch.namespace, lease_name(scratch))
                renew_times.add(current["spec"].get("renewTime"))
            if len(renew_times) > 1:
                raise
            wait.sleep(1)

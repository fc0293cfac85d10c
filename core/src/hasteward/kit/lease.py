"""The Lease that keeps two runs from working on one cluster. A run that lost it unnoticed is stopped by the
resourceVersion of what it writes.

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
from hasteward.domain.restores import Restores
from hasteward.ports.context import EngineContext
from hasteward.ports.kubernetes import LEASES, ApiConflict, ApiForbidden, ApiNotFound, Json, Kubernetes

DURATION_SECONDS = 60
RENEW_SECONDS = 15
_RESTORES = "hasteward.prplanit.com/restores"


def lease_name(cluster: ClusterRef) -> str:
    """``hasteward-<engine>-<cluster>``."""
    return f"hasteward-{cluster.engine}-{cluster.name}"


def _boot() -> str:
    try:
        return Path("/proc/sys/kernel/random/boot_id").read_text(encoding="ascii").strip()[:13]
    except OSError:
        return "unknown"


def _pid_namespace() -> str:
    try:
        return str(Path("/proc/self/ns/pid").stat().st_ino)
    except OSError:
        return "unknown"


def _started(pid: int) -> str:
    """The process's start time in clock ticks; "" if it does not exist or is a zombie."""
    try:
        fields = Path(f"/proc/{pid}/stat").read_text(encoding="ascii").rpartition(")")[2].split()
    except OSError:
        return ""
    return "" if fields[0] in {"Z", "X"} else fields[19]


def holder_of(run: str) -> str:
    """The identity of this process, from which another process on the same machine can tell whether it is
    alive.
    """
    pid = os.getpid()
    process = f"pid={pid} start={_started(pid)} pidns={_pid_namespace()}"
    return f"run={run} host={platform.node()} boot={_boot()} {process}"


def is_dead_here(holder: str) -> bool:
    """Whether the holder ran on this machine since its last boot, in our PID namespace, and is dead."""
    facts = dict(word.split("=", 1) for word in holder.split() if "=" in word)
    if facts.get("host") != platform.node() or facts.get("boot") != _boot() or _boot() == "unknown":
        return False
    # A container can have the host's name, but its process ids mean nothing here. 0.1.0 wrote no namespace.
    if facts.get("pidns") not in {None, _pid_namespace()}:
        return False
    pid = facts.get("pid", "")
    return pid.isdigit() and _started(int(pid)) != facts.get("start")


def _parse_time(text: object) -> datetime | None:
    """The time, or None if `text` is not a time with a time zone."""
    try:
        found = datetime.fromisoformat(str(text))
    except ValueError:
        return None
    return found if found.tzinfo else None


def _format_time(moment: datetime) -> str:
    return moment.strftime("%Y-%m-%dT%H:%M:%S.%fZ")


class Lease:
    """A held Lease, renewed in the background until it is released."""

    def __init__(self, context: EngineContext, cluster: ClusterRef, body: Json) -> None:
        self._context = context
        self._cluster = cluster
        self._body = body
        self._taken = False
        self._renewed = context.clock.monotonic()
        self._end_renewal = context.clock.every(RENEW_SECONDS, self._renew)

    def check(self) -> None:
        """Refuse to continue if another run may have taken the Lease. Call it before every
        destructive act.
        """
        if self._taken:
            raise Refused(
                f"another run has taken the Lease on {self._cluster}",
                hint=f"kubectl get lease {lease_name(self._cluster)} -n {self._cluster.namespace} -o yaml"
                "   # wait until that run has ended",
                code="lease.lost",
            )
        silent = self._context.clock.monotonic() - self._renewed
        if silent > DURATION_SECONDS:
            raise Refused(
                f"the Lease on {self._cluster} was not renewed for {silent:.0f} s; another run may have it",
                hint=f"hasteward repair {self._cluster.flags}"
                "   # finishes a repair; anything else: run it again",
                code="lease.lost",
            )

    def _renew(self) -> None:
        try:
            self._write(renewTime=_format_time(self._context.clock.now()))
            self._renewed = self._context.clock.monotonic()
        except HastewardError as error:
            self._context.reporter.emit(Warned("lease.renew", f"the Lease was not renewed: {error.message}"))

    def release(self) -> None:
        """Release the Lease. If that fails, the next run only has to wait longer."""
        self._end_renewal()
        with contextlib.suppress(HastewardError):
            self._write(holderIdentity="", leaseDurationSeconds=1)

    def _write(self, **changes: Any) -> None:
        """Change the Lease if it is still ours."""
        api, place = self._context.kubernetes, (LEASES, self._cluster.namespace, lease_name(self._cluster))
        try:
            self._body = api.replace(*place, self._body | {"spec": self._body["spec"] | changes})
        except ApiConflict:
            # An earlier change may have been carried out although its answer was lost.
            found = api.get(*place)
            if (found.get("spec") or {}).get("holderIdentity") != self._body["spec"]["holderIdentity"]:
                self._taken = True
                raise
            self._body = api.replace(*place, found | {"spec": found["spec"] | changes})


def _abandoned(context: EngineContext, cluster: ClusterRef, found: Json) -> bool:
    """Whether the Lease may be taken over."""
    spec: dict[str, Any] = found.get("spec") or {}
    holder = str(spec.get("holderIdentity") or "")
    if not holder or is_dead_here(holder):
        return True
    renewed = _parse_time(spec.get("renewTime"))
    lasts = timedelta(seconds=int(spec.get("leaseDurationSeconds") or DURATION_SECONDS))
    # abs(): a time far in the future comes from a wrong clock, and does not keep the Lease valid
    age = lasts if renewed is None else abs(context.clock.now() - renewed)
    if age < lasts and not _is_sibling(holder):
        return False
    state = "has expired" if age >= lasts else "may be that of a killed pod of this Job"
    text = f"the Lease of {holder} {state}; waiting to see whether it is renewed"
    context.reporter.emit(Warned("lease.expired", text))
    left = max(0.0, (lasts - age).total_seconds())
    for seconds in (RENEW_SECONDS + 5, *([left] if left else [])):
        context.clock.sleep(seconds)
        again = context.kubernetes.get(LEASES, cluster.namespace, lease_name(cluster))
        if (again.get("spec") or {}).get("renewTime") != spec.get("renewTime"):
            return False
    return True


def _is_sibling(holder: str) -> bool:
    """Whether the holder seems to be another pod of our Job. Kubernetes replaces a killed pod within seconds,
    so a refusal would use up the Job's retries before the Lease expires.
    """
    ours, theirs = platform.node(), re.search(r"\bhost=(\S+)", holder)
    # the name of a pod ends with five random characters
    return bool(theirs and "-" in ours and theirs[1] != ours and theirs[1][:-5] == ours[:-5])


def held_by(kubernetes: Kubernetes, cluster: ClusterRef, now: datetime) -> str:
    """Who works on the cluster, by its Lease; "" if nobody does."""
    try:
        spec = kubernetes.get(LEASES, cluster.namespace, lease_name(cluster)).get("spec") or {}
    except ApiNotFound:
        return ""
    renewed, holder = _parse_time(spec.get("renewTime")), str(spec.get("holderIdentity") or "")
    lasts = timedelta(seconds=int(spec.get("leaseDurationSeconds") or DURATION_SECONDS))
    return holder if renewed is not None and abs(now - renewed) < lasts else ""


def restores_on_lease(context: EngineContext, cluster: ClusterRef) -> Restores:
    """The record of restores, for a cluster that has no place of its own which a restore leaves alone."""
    try:
        lease = context.kubernetes.get(LEASES, cluster.namespace, lease_name(cluster))
    except (ApiNotFound, ApiForbidden):  # who may not read it cannot take it, and so only plans
        return Restores()
    return Restores.read((lease["metadata"].get("annotations") or {}).get(_RESTORES, ""))


def record_on_lease(context: EngineContext, cluster: ClusterRef, restores: Restores) -> None:
    """Store what `restores_on_lease` reads. The Lease must be held."""
    api, place = context.kubernetes, (LEASES, cluster.namespace, lease_name(cluster))

    def write() -> None:
        context.check_lease()
        lease = api.get(*place)
        annotations = (lease["metadata"].get("annotations") or {}) | {_RESTORES: restores.text}
        api.replace(*place, lease | {"metadata": lease["metadata"] | {"annotations": annotations}})

    try:
        write()
    except ApiConflict:  # with our own renewal
        write()


def _take(context: EngineContext, cluster: ClusterRef) -> Json:
    api, namespace, name = context.kubernetes, cluster.namespace, lease_name(cluster)
    now = _format_time(context.clock.now())
    spec = {
        "holderIdentity": holder_of(context.run.id),
        "leaseDurationSeconds": DURATION_SECONDS,
        "acquireTime": now,
        "renewTime": now,
    }
    try:
        found = api.get(LEASES, namespace, name)
    except ApiNotFound:
        body = {
            "apiVersion": "coordination.k8s.io/v1",
            "kind": "Lease",
            "metadata": {"name": name, "namespace": namespace},
            "spec": spec | {"leaseTransitions": 0},
        }
        return api.create(LEASES, namespace, body)
    if not _abandoned(context, cluster, found):
        holder = (found.get("spec") or {}).get("holderIdentity")
        raise Refused(
            f"another run is working on {cluster}: {holder}",
            hint=f"kubectl get lease {name} -n {namespace} -o yaml   # wait until that run has ended",
            code="lease.held",
        )
    transitions = int((found.get("spec") or {}).get("leaseTransitions") or 0) + 1
    return api.replace(LEASES, namespace, name, found | {"spec": spec | {"leaseTransitions": transitions}})


@contextlib.contextmanager
def held(context: EngineContext, cluster: ClusterRef) -> Iterator[Lease]:
    """Hold the cluster's Lease for the duration of the block. Raises Refused (``lease.held``) if another run
    holds it.
    """
    try:
        body = _take(context, cluster)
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
    """Hold the Lease of a scratch cluster, and delete it afterwards. Raises Refused (``lease.held``) only if
    another run is seen to renew it, so it waits for that of a run which was just killed elsewhere.
    """
    api, place = context.kubernetes, (LEASES, scratch.namespace, lease_name(scratch))
    renewals: set[str] = set()
    while True:
        try:
            lease = Lease(context, scratch, _take(context, scratch))
            break
        except Refused:
            if not renewals:
                text = f"waiting to see whether the run that made {scratch.name} is alive"
                context.reporter.emit(Warned("lease.watched", text))
            with contextlib.suppress(ApiNotFound):
                renewals.add(api.get(*place)["spec"].get("renewTime"))
            if len(renewals) > 1:
                raise
            context.clock.sleep(1)
    try:
        yield
    finally:
        lease.release()
        with contextlib.suppress(HastewardError):
            api.delete(*place)

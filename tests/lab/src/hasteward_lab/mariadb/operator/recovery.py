"""One pass of Galera cluster recovery; it blocks, as in the real operator.

Once started it ignores `suspend`, and it never discards the state that it has recorded.
"""

from __future__ import annotations

import asyncio
import datetime as dt
import time
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Any

from hasteward_lab.api.resources import JOBS, PODS, STATEFUL_SETS
from hasteward_lab.api.store import now
from hasteward_lab.mariadb import files
from hasteward_lab.mariadb.names import ordinal
from hasteward_lab.mariadb.operator.defaults import seconds
from hasteward_lab.mariadb.operator.restart import AGENT_WITHIN, RecoveryError, Restart, healthy
from hasteward_lab.mariadb.operator.source import NoSourceError, choose

if TYPE_CHECKING:
    from hasteward_lab.mariadb.operator.desk import Desk

Object = dict[str, Any]

_RETRY_DELAY = 5.0
_POLL_INTERVAL = 0.1


class Recovery:
    """Bootstraps a cluster from the member that the operator believes is the most advanced."""

    def __init__(self, desk: Desk) -> None:
        self._desk = desk

    async def run(self, mariadb: Object) -> float | None:
        """Run one pass; returns seconds to wait if it cannot start yet, or raises RecoveryError."""
        pods = [pod["metadata"]["name"] for pod in self._desk.pods() if pod["spec"].get("nodeName")]
        if not pods:
            return _RETRY_DELAY
        self._reset_if_timed_out(mariadb)
        if not self._progress().get("bootstrap"):
            await self._find_source(mariadb, pods)
        if not self._progress().get("podsRestarted"):
            await Restart(self._desk).run(mariadb, self._source_for_restart(mariadb))
            self._record(podsRestarted=True)
        return None

    def _progress(self) -> Object:
        """Return `status.galeraRecovery`, where the recovery records its progress."""
        mariadb = self._desk.mariadb() or {}
        return mariadb.get("status", {}).get("galeraRecovery") or {}

    def _record(self, **fields: Any) -> None:
        """Merge `fields` into `status.galeraRecovery`."""

        def change(status: Object) -> None:
            status["galeraRecovery"] = {**(status.get("galeraRecovery") or {}), **fields}

        self._desk.status(change)

    def _recorded(self, section: str) -> Object:
        """Return the positions by pod in `state` (from grastate.dat) or `recovered` (from Jobs)."""
        return self._progress().get(section) or {}

    def _reset_if_timed_out(self, mariadb: Object) -> None:
        """Start the recovery afresh if the bootstrap has timed out. Newer versions keep the positions."""
        bootstrap = self._progress().get("bootstrap")
        limit = seconds(_recovery_option(mariadb, "clusterBootstrapTimeout", "10m")) * self._desk.scale
        if not bootstrap or _seconds_since(bootstrap["time"]) <= limit:
            return
        self._desk.event("Warning", "GaleraClusterBootstrapTimeout", "Galera cluster bootstrap timed out")
        keeps_positions = self._desk.level.keeps_findings

        def change(status: Object) -> None:
            old = status.pop("galeraRecovery")
            if keeps_positions:
                kept = {key: old[key] for key in ("state", "recovered") if key in old}
                status["galeraRecovery"] = kept

        self._desk.status(change)

    async def _find_source(self, mariadb: Object, pods: list[str]) -> None:
        """Choose the pod to bootstrap from, and record it in the status.

        A pod forced by the spec wins. Otherwise the grastate.dat files decide; if they are not enough, Jobs
        recover the members' positions first.
        """
        forced = _recovery_option(mariadb, "forceClusterBootstrapInPod", "")
        if forced:
            self._record(bootstrap={"pod": forced, "time": now()})
            return
        await self._fetch_states(mariadb, pods)
        try:
            pod, _ = self._choose_source(mariadb)
        except NoSourceError:
            await self._recover_positions(mariadb, pods)
            try:
                pod, _ = self._choose_source(mariadb)
            except NoSourceError as error:
                raise RecoveryError(f"error getting bootstrap source: {error}") from None
        self._record(bootstrap={"pod": pod, "time": now()})

    def _choose_source(self, mariadb: Object) -> tuple[str, Object]:
        names = self._desk.names.pods(int(mariadb["spec"]["replicas"]))
        return choose(self._progress(), names, self._desk.level)

    def _source_for_restart(self, mariadb: Object) -> tuple[str, Object | None]:
        """Choose the bootstrap source again from the recorded positions, ignoring the recorded choice.

        Return the pod and its position. The position is None for a pod that the spec forces.
        """
        forced = _recovery_option(mariadb, "forceClusterBootstrapInPod", "")
        if forced:
            return forced, None
        try:
            pod, position = self._choose_source(mariadb)
        except NoSourceError as error:
            raise RecoveryError(f"error getting bootstrap source: {error}") from None
        return pod, {"uuid": position["uuid"], "seqno": position["seqno"]}

    async def _fetch_states(self, mariadb: Object, pods: list[str]) -> None:
        """Ask every agent for grastate.dat; a pod without one is silently left without a record."""
        limit = seconds(_recovery_option(mariadb, "podRecoveryTimeout", "5m")) * self._desk.scale
        todo = [pod for pod in pods if pod not in self._recorded("state")]

        async def fetch(pod: str) -> None:
            async with asyncio.timeout(limit):
                await healthy(self._desk, pod, AGENT_WITHIN * self._desk.scale)
                while True:
                    try:
                        code, answer = await self._desk.agent(pod, "GET", "/api/galera/state")
                    except OSError:
                        code = 0
                        answer = {}
                    if code == 200:
                        self._record(state={**self._recorded("state"), pod: answer})
                        self._desk.event(
                            "Normal", "GaleraPodStateFetched", f"Galera state fetched in Pod '{pod}'"
                        )
                        return
                    if code == 404:
                        return
                    await asyncio.sleep(max(self._desk.scale, _POLL_INTERVAL))

        await _run_for_all_pods(todo, fetch, "error getting state", "error getting Galera state for Pod '{}'")

    async def _recover_positions(self, mariadb: Object, pods: list[str]) -> None:
        """Scale to zero, recover each member's position with a Job, and scale up again."""
        downscale_timeout = (
            seconds(_recovery_option(mariadb, "clusterDownscaleTimeout", "5m")) * self._desk.scale
        )
        upscale_timeout = seconds(_recovery_option(mariadb, "clusterUpscaleTimeout", "5m")) * self._desk.scale
        nodes = {pod["metadata"]["name"]: pod["spec"].get("nodeName", "") for pod in self._desk.pods()}
        self._scale(0)
        if not await _wait_until(lambda: self._replicas() == 0, downscale_timeout):
            raise RecoveryError("error downscaling cluster: context deadline exceeded")
        try:
            todo = [pod for pod in pods if pod not in self._recorded("recovered")]

            async def recover(pod: str) -> None:
                await self._recover_position(mariadb, pod, nodes.get(pod, ""))

            await _run_for_all_pods(todo, recover, "error performing recovery", "error recovering Pod '{}'")
        finally:
            replicas = int(mariadb["spec"]["replicas"])
            self._scale(replicas)
            await _wait_until(lambda: self._replicas() == replicas, upscale_timeout)

    async def _recover_position(self, mariadb: Object, pod: str, node: str) -> None:
        """Run a `--wsrep-recover` Job on a member's volumes, record the position, and delete the Job."""
        desk = self._desk
        namespace = self._desk.names.namespace
        limit = seconds(_recovery_option(mariadb, "podRecoveryTimeout", "5m")) * desk.scale
        job = desk.maker(mariadb).recovery_job(ordinal(pod), node)
        name = job["metadata"]["name"]
        desk.ensure(JOBS, job)
        try:
            async with asyncio.timeout(max(limit, AGENT_WITHIN * desk.scale)):
                while not _is_complete(desk.store.find(JOBS, namespace, name)):  # noqa: ASYNC110 - polled
                    await asyncio.sleep(_POLL_INTERVAL)
            position = files.recovered(self._job_log(name))
            if position is None:
                raise RecoveryError("unable to find a recovered position in the logs")
            uuid, seqno = position
            record = {"uuid": uuid, "seqno": seqno}
            self._record(recovered={**self._recorded("recovered"), pod: record})
            desk.event("Normal", "GaleraPodRecovered", f"Recovered Galera sequence in Pod '{pod}'")
        finally:
            desk.delete(JOBS, name)
            await _wait_until(lambda: not self._job_pods(name), limit)

    def _job_pods(self, job: str) -> list[Object]:
        pods = self._desk.store.listing(PODS, self._desk.names.namespace)
        return [pod for pod in pods if (pod["metadata"].get("labels") or {}).get("job-name") == job]

    def _job_log(self, job: str) -> str:
        """Return the log of a Job's first pod, or "" if there is none."""
        pods = self._job_pods(job)
        if not pods:
            return ""
        name = pods[0]["metadata"]["name"]
        path = self._desk.kubelet.log_file(self._desk.names.namespace, name, previous=False)
        return path.read_text(encoding="utf-8", errors="replace") if path else ""

    def _scale(self, replicas: int) -> None:
        def change(item: Object) -> None:
            item["spec"]["replicas"] = replicas

        self._desk.store.modify(STATEFUL_SETS, self._desk.names.namespace, self._desk.names.cluster, change)

    def _replicas(self) -> int:
        stateful_set = self._desk.stateful_set() or {}
        return int(stateful_set.get("status", {}).get("replicas", 0))


async def _run_for_all_pods(
    pods: list[str], work: Callable[[str], Awaitable[None]], summary: str, pod_message: str
) -> None:
    """Run `work` for all pods concurrently, then raise one RecoveryError that lists all failures.

    `summary` starts the message. `pod_message` starts each failure, with `{}` for the pod's name.
    """
    outcomes = await asyncio.gather(*(work(pod) for pod in pods), return_exceptions=True)
    failed = []
    for pod, error in zip(pods, outcomes, strict=True):
        if isinstance(error, asyncio.CancelledError):
            raise error
        if isinstance(error, TimeoutError):
            failed.append(f"{pod_message.format(pod)}: context deadline exceeded")
        elif isinstance(error, RecoveryError | OSError):
            failed.append(f"{pod_message.format(pod)}: {error}")
        elif error is not None:
            raise error
    if failed:
        count = f"{len(failed)} error{'s' if len(failed) > 1 else ''} occurred:"
        raise RecoveryError(f"{summary}: {count}\n\t* " + "\n\t* ".join(failed) + "\n\n")


async def _wait_until(predicate: Callable[[], bool], limit: float) -> bool:
    """Poll until `predicate` is true. Return False if `limit` seconds pass first."""
    deadline = time.monotonic() + limit
    while not predicate():
        if time.monotonic() > deadline:
            return False
        await asyncio.sleep(_POLL_INTERVAL)
    return True


def _recovery_option(mariadb: Object, name: str, default: str) -> str:
    return str(mariadb["spec"]["galera"]["recovery"].get(name) or default)


def _is_complete(job: Object | None) -> bool:
    rows = (job or {}).get("status", {}).get("conditions", [])
    return any(row["type"] == "Complete" and row["status"] == "True" for row in rows)


def _seconds_since(moment: str) -> float:
    return (dt.datetime.now(dt.UTC) - dt.datetime.fromisoformat(moment)).total_seconds()

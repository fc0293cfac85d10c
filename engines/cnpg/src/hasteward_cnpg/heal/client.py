"""The current state of a cluster for all steps: its primary, its pods, and whether a member streams."""

from __future__ import annotations

import contextlib
from collections.abc import Collection
from dataclasses import dataclass, field

from hasteward import (
    PODS,
    ApiNotFound,
    ClusterRef,
    EngineContext,
    HastewardError,
    Json,
    Overtaken,
    Record,
    Refused,
    RunFailed,
    Suggestion,
    Wait,
    claims_in_use,
    is_helper,
    short,
)
from hasteward_cnpg.collect.clusters import data_claims, member_pods
from hasteward_cnpg.collect.server import read_server
from hasteward_cnpg.collect.triage import cluster_body, read_cluster
from hasteward_cnpg.collect.vacancies import read_unfinished_job
from hasteward_cnpg.evidence.cluster import ClusterFacts, ContainerState, ServerFacts
from hasteward_cnpg.evidence.vacancies import UnfinishedJob
from hasteward_cnpg.facts.objects import failed_join, is_bootstrapping, mapping, name_of, parse_pod, uid_of
from hasteward_cnpg.facts.server import why_not_following
from hasteward_cnpg.plan.checks import not_recreated
from hasteward_cnpg.resources import (
    CA_MOUNT,
    CLUSTERS,
    OPERATOR_PODS,
    PORT,
    REPLICATION_MOUNT,
    REPLICATION_USER,
    pod_of,
)

#: polling interval
POLL_SECONDS = 0.5
#: a member must stream at this many checks in a row
_STREAMING_CHECKS = 3
#: a standby retries its primary every five seconds
_RECONNECT_SECONDS = 7.0
#: how long to retry what may resolve by itself
PATIENCE_SECONDS = 15.0


@dataclass(frozen=True, slots=True)
class Donor:
    """The verified current primary, from which a member is rewound or cloned."""

    name: str
    address: str
    server: ServerFacts

    def conninfo(self, application: str) -> str:
        """Return the connection string by which a helper pod reaches the donor with its mounted
        certificates.
        """
        parameters = {
            "host": self.address,
            "port": str(PORT),
            "user": REPLICATION_USER,
            "dbname": "postgres",
            "sslmode": "verify-ca",
            "sslrootcert": f"{CA_MOUNT}/ca.crt",
            "sslcert": f"{REPLICATION_MOUNT}/tls.crt",
            "sslkey": f"{REPLICATION_MOUNT}/tls.key",
            "application_name": application,
            "connect_timeout": "10",
        }
        return " ".join(f"{key}={value}" for key, value in parameters.items())


@dataclass(frozen=True, slots=True)
class ClusterClient:
    """Reads and changes one cluster."""

    cluster: ClusterRef
    #: the members that this run has seen with a pod and without a fence while the operator was paused
    seen_running: set[str] = field(default_factory=set, init=False, compare=False)

    def refused(self, code: str, text: str) -> Refused:
        """Return the error that stops a repair because the cluster is no longer as the plan found it."""
        return Refused(text, hint=Suggestion("triage", self.cluster.flags, deep=True), code=f"heal.{code}")

    def overtaken(self, text: str) -> Overtaken:
        """Return the error for a repair that must be abandoned because the cluster has changed meanwhile."""
        return Overtaken(
            f"the cluster has changed: {text}",
            hint=Suggestion("repair", self.cluster.flags),
            code="heal.overtaken",
        )

    def check_still_replica(self, context: EngineContext, member: str) -> None:
        """Abandon the repair (raise Overtaken) if the member has become the current or the next primary."""
        facts = read_cluster(context, self.cluster)
        if member in {facts.current_primary, facts.target_primary}:
            raise self.overtaken(f"{member} has become the primary")

    def check_same_pod(self, context: EngineContext, member: str, record: Record) -> None:
        """Raise Refused if the member's pod has been replaced since the plan was made."""
        if self.pod_uid(context, member) != record.preconditions["pod"]:
            raise self.refused("pod_changed", f"pod {member} was replaced since the plan was made")

    def check_still_primary(self, context: EngineContext, member: str) -> None:
        """Abandon the repair (raise Overtaken) unless the member is the current and the target primary."""
        facts = read_cluster(context, self.cluster)
        if {facts.current_primary, facts.target_primary} != {member}:
            raise self.overtaken(f"{member} is no longer the primary")

    def pod(self, context: EngineContext, name: str) -> Json | None:
        """Return the Pod object, or None if it does not exist."""
        try:
            return context.kubernetes.get(PODS, self.cluster.namespace, name)
        except ApiNotFound:
            return None

    def pod_uid(self, context: EngineContext, name: str) -> str:
        """Return the pod's UID, or "" if the pod does not exist."""
        return uid_of(self.pod(context, name))

    def has_container(self, context: EngineContext, name: str) -> bool:
        """Return whether the member's container runs, with or without a server in it."""
        body = self.pod(context, name)
        return body is not None and parse_pod(body).container is ContainerState.RUNNING

    def claim_uid(self, context: EngineContext, name: str) -> str:
        """Return the UID of the member's data PVC, or "" if the PVC does not exist."""
        claims = data_claims(context, self.cluster)
        return next((uid_of(body) for body in claims if name_of(body) == name), "")

    def delete_pod(self, context: EngineContext, name: str, *, grace: int | None = None) -> None:
        """Delete a pod if it exists. `grace` is in seconds; None means the pod's own grace period."""
        with contextlib.suppress(ApiNotFound):
            context.kubernetes.delete(PODS, self.cluster.namespace, name, grace=grace)

    def stale_helpers(self, context: EngineContext, claims: Collection[str], helper: str) -> list[str]:
        """Return the helper pods that interrupted runs have left on these PVCs, except the pod `helper`.

        This run holds the Lease, so no other run is using them.
        """
        return [name_of(body) for body in self._pods_using(context, claims, helper) if is_helper(body)]

    def pods_using(self, context: EngineContext, claims: Collection[str], helper: str) -> list[str]:
        """Return the names of the pods that mount any of these PVCs, except this run's pod `helper`."""
        return [name_of(body) for body in self._pods_using(context, claims, helper)]

    def _pods_using(self, context: EngineContext, claims: Collection[str], helper: str) -> list[Json]:
        """Return the unfinished pods that mount any of these PVCs, except this run's pod `helper`.

        The whole namespace is searched, because Jobs mount the PVCs too and have other labels.
        """
        pods = context.kubernetes.list(PODS, self.cluster.namespace)
        return [pod for pod in pods if claims_in_use(pod) & set(claims) and name_of(pod) != helper]

    def check_not_primary(self, context: EngineContext, member: str) -> ClusterFacts:
        """Raise Refused if the member is the current or the target primary, or if a switchover is in
        progress.

        Otherwise return the facts of the Cluster that were read for the check.
        """
        facts = read_cluster(context, self.cluster)
        if member in {facts.current_primary, facts.target_primary}:
            raise self.refused(
                "primary", f"{member} is the current or the next primary, which is never repaired"
            )
        if facts.switching:
            raise self.refused(
                "switchover",
                f"a switchover from {facts.current_primary} to {facts.target_primary} is in progress:"
                " no repair is possible until it is done",
            )
        return facts

    def donor(self, context: EngineContext, record: Record) -> Donor:
        """Return the current primary as the source of a rewind or a clone.

        Raise Refused unless it accepts writes and has the plan's system identifier, so that no member is
        overwritten with the wrong data.
        """
        name, server = self._read_primary(context, record.target.member)
        if server.in_recovery or server.system_id != record.preconditions["system"]:
            raise self.refused(
                "no_donor",
                f"{name}, which the Cluster names as its primary, does not accept writes or has another"
                " system identifier, so no member is cloned from it",
            )
        pod = mapping(self.pod(context, name))
        address = str(mapping(pod.get("status")).get("podIP") or "")
        if not address:
            raise RunFailed(
                f"pod {name} has no address", hint="repair again when the pod runs", code="heal.no_address"
            )
        return Donor(name, address, server)

    def _read_primary(self, context: EngineContext, member: str) -> tuple[str, ServerFacts]:
        """Return the primary's name and its server's facts, retrying for a while because it may be
        restarting.

        `member` is the member under repair, which must not be the primary.
        """
        wait = Wait(context, "heal", "the primary to answer", PATIENCE_SECONDS)
        while True:
            name = self.check_not_primary(context, member).current_primary
            try:
                return name, read_server(short(context), pod_of(self.cluster, name))
            except RunFailed as error:
                if wait.is_over:
                    raise
                wait.sleep(POLL_SECONDS, error.message)

    def planned_donor(self, context: EngineContext, record: Record) -> Donor:
        """Return the primary. Raise Refused if the primary or its timeline has changed since the plan."""
        donor = self.donor(context, record)
        planned = record.preconditions
        if donor.name != planned["primary"] or str(donor.server.timeline) != planned["timeline"]:
            raise self.refused(
                "primary_changed",
                f"the plan was made with {planned['primary']} as primary on timeline {planned['timeline']};"
                f" now it is {donor.name} on timeline {donor.server.timeline}",
            )
        return donor

    def streams_again(self, context: EngineContext, member: str) -> bool:
        """Return whether the member streams from the primary, after giving a running standby time to
        reconnect.

        A repair asks this before it stops the member, which may have recovered by itself since the plan.
        """
        wait = Wait(context, "heal", f"{member} to reconnect by itself", _RECONNECT_SECONDS)
        while not self.streams(context, member):
            if wait.is_over or not self.in_recovery(context, member):
                return False
            wait.sleep(POLL_SECONDS)
        return True

    def streams(self, context: EngineContext, member: str) -> bool:
        """Return whether the member streams from the primary at several checks in a row.

        One check is not enough: a WAL receiver that is rejected each time still streams for an instant.
        """
        wait = Wait(context, "heal", f"{member} to keep streaming")
        for check in range(_STREAMING_CHECKS):
            if check > 0:
                wait.sleep(POLL_SECONDS)
            if self.why_not_streaming(context, member):
                return False
        return True

    def in_service(self, context: EngineContext, member: str) -> bool:
        """Return whether the member is not fenced and its server answers."""
        fenced = read_cluster(context, self.cluster).is_fenced(member)
        return not fenced and self.in_recovery(context, member) is not None

    def in_recovery(self, context: EngineContext, member: str) -> bool | None:
        """Return whether the member's server runs as a standby; None if it does not answer."""
        try:
            return read_server(short(context), pod_of(self.cluster, member)).in_recovery
        except HastewardError, ValueError:
            return None

    def check_operator(self, context: EngineContext) -> None:
        """Refuse if the operator is unreachable: a deleted pod would not be recreated.

        The check is an empty patch of the Cluster. It changes nothing, but it has to pass the operator's
        admission webhook, and so it fails if the operator is down.
        """
        try:
            context.kubernetes.patch(CLUSTERS, self.cluster.namespace, self.cluster.name, {"metadata": {}})
        except HastewardError as error:
            if "webhook" not in error.message:
                raise
            text = f"the operator does not answer, so no pod would be recreated: {error.message}"
            raise Refused(text, hint=OPERATOR_PODS, code="heal.no_operator") from error

    def check_no_stuck_job(self, context: EngineContext, member: str) -> None:
        """Raise Refused if the member has a pod, and a Job that is stuck would keep it from returning."""
        if self.pod(context, member) is None:
            return
        job = read_unfinished_job(context, self.cluster, cluster_body(context, self.cluster))
        if job is not None and job.holdup is not None:
            raise not_recreated(member, job.text, job.remedy)

    def why_not_streaming(self, context: EngineContext, member: str) -> str:
        """Return why the member does not stream from the primary; "" if it does, or has become the
        primary.
        """
        quick_context = short(context)
        try:
            if why := self._why_not_started(quick_context, member):
                return why
            facts = read_cluster(quick_context, self.cluster)
            primary = read_server(quick_context, pod_of(self.cluster, facts.current_primary))
            server = read_server(quick_context, pod_of(self.cluster, member))
        except HastewardError as error:
            return error.message
        except ValueError as error:
            return str(error)
        if primary.in_recovery or primary.system_id != server.system_id:
            return f"{facts.current_primary} is not a primary with the same system identifier"
        if not server.in_recovery:
            return "" if member == facts.current_primary else f"{member} accepts writes"
        return why_not_following(server, primary)

    def _why_not_started(self, context: EngineContext, member: str) -> str:
        """Return why a repaired member cannot run a server yet: it has no pod, or is still being cloned.

        Return "" if its pod exists and the operator is not cloning it.
        """
        body = self.pod(context, member)
        if body is None:
            return f"the operator has not created pod {member} yet"
        if failure := failed_join(member, [body]):
            return f"its clone has failed ({failure.ended}), and the operator tries again"
        return "the operator is cloning it" if is_bootstrapping(body) else ""

    def awaited_job(self, context: EngineContext, member: str) -> UnfinishedJob | None:
        """Return the Job for whose sake the operator creates no pod for `member`; None if none is known."""
        try:
            if self.pod(context, member) is not None:
                return None
            return read_unfinished_job(short(context), self.cluster, cluster_body(context, self.cluster))
        except HastewardError:
            return None

    def is_pod_held_up(self, context: EngineContext, member: str) -> bool:
        """Return whether `member` has no pod while another member's pod is not ready; False if unknown.

        The operator creates no pod until the others are ready, so waiting for this pod would be in vain.
        """
        try:
            pods = member_pods(context, self.cluster)
        except HastewardError:
            return False
        # a pod that is being seeded may be the member's replacement, under another name
        awaited = [body for body in pods.values() if not is_bootstrapping(body)]
        return member not in pods and not all(parse_pod(body).serving for body in awaited)

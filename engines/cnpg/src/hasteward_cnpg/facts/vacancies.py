"""Compares a Cluster's spec with its pods and PVCs, and says what each absent member waits for. Pure.

The operator makes one member at a time, and only while all others are ready. Before 1.31 it creates a Job
first and then the PVCs, and it does nothing else until every Job has succeeded. So if a quota refuses a PVC,
the Job waits for the PVC and the operator for the Job, also after the quota is gone. Deleting the Job ends
that.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace

from hasteward import Hint, Holdup, HoldupKind, Json, Workload, kubectl, with_flags
from hasteward_cnpg.evidence.vacancies import UnfinishedJob, Vacancy
from hasteward_cnpg.facts.objects import (
    declared_claims,
    is_bootstrapping,
    mapping,
    name_of,
    parse_cluster,
    parse_pod,
)
from hasteward_cnpg.resources import (
    LABEL_CLUSTER,
    LABEL_INSTANCE,
    LABEL_JOB_ROLE,
    OPERATOR_PODS,
    VOLUME_STATUS,
)

#: the operator takes its next step within this time after the last one
_STEP_SECONDS = 30.0
#: the phase's reason names the Job, which no shipped role may list: ``Creating replica pg-3-join``
_CREATING_REPLICA = re.compile(r"Creating replica ((\S+-\d+)-(?:join|snapshot-recovery))")
_JOB_NAME_LABEL = "job-name"
#: the role of the one Job that works on existing data, and must not be deleted as if it only filled a volume
_UPGRADE = "major-upgrade"


def missing_names(body: Json, members: Sequence[str], with_job: Sequence[str] = ()) -> list[str]:
    """Name the members that the Cluster `body` asks for beyond `members`.

    Those for which the operator has begun a Job come first. The others get the lowest free numbers.
    """
    instances = parse_cluster(body).instances
    announced = _CREATING_REPLICA.fullmatch(_phase_reason(body))
    numbered = [f"{name_of(body)}-{number}" for number in range(1, instances + 1)]
    candidates = dict.fromkeys([*with_job, *([announced[2]] if announced else []), *numbered])
    free = [name for name in candidates if name not in members]
    return free[: max(0, instances - len(members))]


class Roster:
    """The members that a Cluster asks for. `members` are those that have a pod or a PVC, or are listed."""

    def __init__(self, body: Json, members: Sequence[str], workload: Workload) -> None:
        self._body = body
        self._facts = parse_cluster(body)
        self._members = members
        self._workload = workload
        self._namespace = workload.namespace

    def vacancies(self) -> tuple[Vacancy, ...]:
        """Return what each member without a ready pod waits for, as far as the objects show it."""
        vacancies = [self._existing_member(name) for name in self._members]
        previous = ""
        with_job = [_member_of(pod) for pod in self._job_pods() if parse_pod(pod).phase != "Succeeded"]
        for name in missing_names(self._body, self._members, with_job):
            vacancies.append(Vacancy(name, waits_for=previous) if previous else self._new_member(name))
            previous = name
        if abandoned := self._abandoned_member():
            vacancies = [vacancy for vacancy in vacancies if vacancy.member != abandoned.member]
            vacancies.append(abandoned)
        return tuple(vacancy for vacancy in vacancies if vacancy != Vacancy(vacancy.member))

    def unfinished_job(self) -> UnfinishedJob | None:
        """Return the Job that keeps the operator from creating pods, or None."""
        for member in dict.fromkeys(map(_member_of, self._job_pods())):
            pod = self._newest_job_pod(member)
            if pod is not None and parse_pod(pod).phase != "Succeeded":
                job = _job_of(pod)
                holdup = self._job_holdup(member, pod)
                wait = kubectl(f"wait job {job} -n {self._namespace} --for=condition=Complete --timeout=1h")
                return UnfinishedJob(job, member, holdup, holdup.remedy if holdup else wait)
        return None

    def _abandoned_member(self) -> Vacancy | None:
        """Return the member whose Job is stuck, if the Cluster has all members without it.

        Taking back a scale-up leaves this: the operator goes on waiting for the Job.
        """
        job = self.unfinished_job()
        if job is None or job.holdup is None or self._is_primary(job.member):
            return None
        staying = [name for name in self._members if name != job.member and not self._loses_claim(name)]
        unfilled = self._unfilled_claims(job.member)
        may_have_data = job.member in self._members and not unfilled
        if len(staying) < self._facts.instances or may_have_data:
            return None
        commands = [kubectl(f"delete job {job.name} -n {self._namespace}")]
        if unfilled:  # once the Job is gone, the operator may be quicker
            claims = " ".join(unfilled)
            commands.append(kubectl(f"delete pvc {claims} -n {self._namespace} --ignore-not-found"))
        text = f"Job {job.name} is left from a scale-up, and the operator creates no pod until it is deleted"
        evidence = (f"spec.instances is {self._facts.instances}", job.holdup.text)
        holdup = Holdup(HoldupKind.JOB, text, Hint.of_lines(commands), evidence)
        return Vacancy(job.member, holdup, is_abandoned=True)

    def _existing_member(self, name: str) -> Vacancy:
        """Examine a member that has a pod or a PVC."""
        if self._is_leaving(name):
            return Vacancy(name, change=f"{name} is being removed by a scale-down", is_leaving=True)
        pod = self._workload.pods.get(name)
        if pod is None:
            return self._new_member(name) if self._unfilled_claims(name) else self._member_without_pod(name)
        if holdup := self._workload.pod_holdup(name):
            return Vacancy(name, holdup)
        if is_bootstrapping(pod) and self._unfilled_claims(name):
            return Vacancy(name, change=f"{name} is being seeded")
        return Vacancy(name, change=self._workload.replacement(name))

    def _is_leaving(self, name: str) -> bool:
        """Return whether the Cluster has too many members, and this replica's pod and PVC are going away."""
        if len(self._members) <= self._facts.instances or self._is_primary(name):
            return False
        pod = self._workload.pods.get(name)
        loses_pod = pod is None or (
            "deletionTimestamp" in pod["metadata"] and self._workload.replacement(name)
        )
        return self._loses_claim(name) and bool(loses_pod)

    def _loses_claim(self, name: str) -> bool:
        claim = self._workload.claims.get(name)
        return claim is None or "deletionTimestamp" in claim["metadata"]

    def _is_primary(self, name: str) -> bool:
        return name in {self._facts.current_primary, self._facts.target_primary}

    def _member_without_pod(self, name: str) -> Vacancy:
        """Examine a member that has data. Other findings cover a paused or silent operator."""
        job = self.unfinished_job()
        if job is not None:
            return Vacancy(name, Holdup(HoldupKind.JOB, job.text, job.remedy))
        if holdup := self._quota_holdup(name, needs_pod=True):
            return Vacancy(name, holdup)
        starting = [other for other in self._unready_members(name) if other in self._workload.pods]
        return Vacancy(name, waits_for=starting[0] if starting else "")

    def _new_member(self, name: str) -> Vacancy:
        """Examine a member without a pod whose PVCs do not exist or have not been filled."""
        job_pod = self._newest_job_pod(name)
        if job_pod is not None and parse_pod(job_pod).phase != "Succeeded":
            holdup = self._job_holdup(name, job_pod)
            return Vacancy(name, holdup, change="" if holdup else f"{name} is being seeded")
        if holdup := self._quota_holdup(name, needs_pod=True):
            return Vacancy(name, holdup)
        if self._facts.reconciliation_off:
            describe = kubectl(f"describe clusters.postgresql.cnpg.io {name_of(self._body)}")
            text = "the operator does not create it while reconciliation is paused"
            return Vacancy(
                name, Holdup(HoldupKind.OTHER, text, with_flags(describe, namespace=self._namespace))
            )
        if unready := self._unready_members(name):
            return Vacancy(name, waits_for=unready[0])
        if self._seconds_since_last_step() < _STEP_SECONDS:
            return Vacancy(name, change=f"{name} is being created")
        return Vacancy(name, self._unexplained_holdup(name, is_seeded=bool(job_pod)), is_unexplained=True)

    def _job_holdup(self, member: str, pod: Json) -> Holdup | None:
        """Return why the Job whose newest pod is `pod` does not fill the member's volumes, or None."""
        job = _job_of(pod)
        delete_job = kubectl(f"delete job {job} -n {self._namespace}")
        if parse_pod(pod).phase == "Failed":
            return Holdup(HoldupKind.JOB, f"Job {job} has failed", delete_job)
        holdup = self._workload.pod_holdup(name_of(pod))
        lacking = [
            name for name in declared_claims(self._body["spec"], member) if name not in self._workload.claims
        ]
        if not lacking:
            return holdup
        waits = f"Job {job} waits for PVC {lacking[0]}, which does not exist"
        deadlock = "the operator does not try to create the PVC again until the Job is deleted"
        if quota := self._quota_holdup(member, needs_pod=False):
            return replace(
                quota,
                text=f"{quota.text}, and Job {job} waits for its PVC",
                remedy=Hint(quota.remedy, "\n", delete_job),
                evidence=(f"PVC {lacking[0]} does not exist", deadlock),
            )
        if holdup is None:
            return None
        return self._workload.with_quota_note(Holdup(HoldupKind.CLAIM, waits, delete_job, (deadlock,)))

    def _quota_holdup(self, member: str, *, needs_pod: bool) -> Holdup | None:
        """Return the holdup if a quota has no room for the member's missing PVCs, and for its pod.

        The other members show what the spec does not: sidecars, and the defaults of the namespace.
        """
        other_pods = [self._workload.pods[name] for name in self._members if name in self._workload.pods]
        declared_pod = {"containers": [{"resources": self._body["spec"].get("resources")}]}
        pod = other_pods[0]["spec"] if other_pods else declared_pod
        classes = [mapping(claim.get("spec")).get("storageClassName") for claim in self._own_claims()]
        claims = declared_claims(self._body["spec"], member, default_class=classes[0] if classes else None)
        return self._workload.quota_holdup(pod=pod if needs_pod else None, claims=claims)

    def _unexplained_holdup(self, member: str, *, is_seeded: bool) -> Holdup:
        """Return the holdup of a member for which no pod exists, although nothing is known to prevent that.

        If a Job's pod is refused, only an Event says why. And before 1.31 the operator makes no second Job
        for a PVC, so a PVC that was never filled has to go too.
        """
        evidence = (f"phase: {self._facts.phase or 'none'} ({_phase_reason(self._body) or 'no reason'})",)
        unfilled = [] if is_seeded else self._unfilled_claims(member)
        announced = _CREATING_REPLICA.fullmatch(_phase_reason(self._body))
        commands = [kubectl(f"get events -n {self._namespace} --field-selector type=Warning")]
        if unfilled and not self._is_primary(member):
            text = f"PVC {unfilled[0]} was never filled, and no pod is filling it"
            job = announced[1] if announced else f"{member}-join"
            commands.append(kubectl(f"delete job {job} -n {self._namespace} --ignore-not-found"))
            commands.append(kubectl(f"delete pvc {' '.join(unfilled)} -n {self._namespace}"))
        elif announced and not is_seeded:
            text = f"the operator has begun Job {announced[1]}, but neither its pod nor its PVC exists"
            commands.append(kubectl(f"delete job {announced[1]} -n {self._namespace} --ignore-not-found"))
        else:
            text = "the operator does not create it"
            commands.append(OPERATOR_PODS)
        return self._workload.with_quota_note(
            Holdup(HoldupKind.OTHER, text, Hint.of_lines(commands), evidence)
        )

    def _unready_members(self, but: str) -> list[str]:
        pods = self._workload.pods
        others = [name for name in self._members if name != but]
        return [name for name in others if name not in pods or not parse_pod(pods[name]).serving]

    def _own_claims(self) -> list[Json]:
        claims = self._workload.claims.values()
        return [claim for claim in claims if _label(claim, LABEL_CLUSTER) == name_of(self._body)]

    def _unfilled_claims(self, member: str) -> list[str]:
        """Return the names of the member's PVCs that the operator has marked as still to be filled."""
        return [
            name_of(claim)
            for claim in self._own_claims()
            if _member_of(claim) == member
            and mapping(claim["metadata"].get("annotations")).get(VOLUME_STATUS) == "initializing"
        ]

    def _job_pods(self) -> list[Json]:
        """Return the pods of the Jobs that fill volumes. A pod that is being deleted has lost its Job."""
        pods = [pod for pod in self._workload.pods.values() if "deletionTimestamp" not in pod["metadata"]]
        return [pod for pod in pods if _member_of(pod) and _label(pod, LABEL_JOB_ROLE) not in {"", _UPGRADE}]

    def _newest_job_pod(self, member: str) -> Json | None:
        pods = [pod for pod in self._job_pods() if _member_of(pod) == member]
        return max(pods, key=lambda pod: str(pod["metadata"].get("creationTimestamp")), default=None)

    def _seconds_since_last_step(self) -> float:
        """Return the time since the Cluster or a PVC of it was created, or one of its pods changed."""
        times = [body["metadata"].get("creationTimestamp") for body in (self._body, *self._own_claims())]
        for pod in self._workload.pods.values():
            conditions = mapping(pod.get("status")).get("conditions") or ()
            times += [condition.get("lastTransitionTime") for condition in conditions]
        return min(map(self._workload.seconds_since, times))


def _phase_reason(body: Json) -> str:
    return str(mapping(body.get("status")).get("phaseReason") or "")


def _label(body: Json, key: str) -> str:
    return str(mapping(body["metadata"].get("labels")).get(key) or "")


def _member_of(body: Json) -> str:
    return _label(body, LABEL_INSTANCE)


def _job_of(pod: Json) -> str:
    return _label(pod, _JOB_NAME_LABEL) or f"{_member_of(pod)}-{_label(pod, LABEL_JOB_ROLE)}"

"""Publish the state of clusters and tasks: as annotations, Events, status, metrics, messages and log."""

from __future__ import annotations

import contextlib
import shlex
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import partial

from hasteward.app.document import stamp
from hasteward.app.execution import Finished
from hasteward.app.gaps import gaps_of
from hasteward.app.news import notice_part, reason_part
from hasteward.builtin.operator.clusters import ManagedCluster
from hasteward.builtin.operator.events import Events
from hasteward.builtin.operator.messenger import Messenger
from hasteward.builtin.operator.outbox import Failure, Outbox
from hasteward.builtin.operator.outcomes import (
    DAYS,
    RECENT,
    EventText,
    annotations_of,
    backup_days,
    camel_case,
    event_of,
    recent_backups,
    remaining_backups,
    triage_report,
    with_hint,
)
from hasteward.builtin.operator.policies.facts import SHOW_POLICIES, open_gaps
from hasteward.builtin.operator.policies.kinds import POLICIES, location_of
from hasteward.builtin.operator.policies.promises import ANNOTATION, LAST, Records, annotation_of
from hasteward.builtin.operator.policies.rules import PREFIX
from hasteward.builtin.operator.requests import Requests
from hasteward.builtin.operator.statuses import policy_status, write
from hasteward.builtin.operator.uncovered import TOLD, UncoveredClusters
from hasteward.builtin.status.leftovers import DeadRuns
from hasteward.builtin.triage.verdict import TriageState, verdict
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.events import PhaseStarted, StepDone, Warned
from hasteward.domain.report import Health
from hasteward.ports.context import Reporter
from hasteward.ports.discovery import ClusterObject, FoundCluster, annotated_time
from hasteward.ports.kubernetes import ApiNotFound, Json, Kubernetes
from hasteward.scheduling.evidence import Fact, Triaged
from hasteward.scheduling.metrics import Metrics
from hasteward.scheduling.promise import PATIENCE, POLICY, STATUS
from hasteward.scheduling.queue import Queue
from hasteward.scheduling.tasks import Outcome, Purpose, Subject, Task, TaskKind
from hasteward.scheduling.verdict import (
    ABANDONED,
    FAILOVER_OFF,
    GAP,
    HEALTH,
    INTERRUPTED,
    SPACE,
    Reason,
    breaks_promise,
    promise_of,
)

_REASONS = {
    TriageState.HEALTHY: "Healthy",
    TriageState.UNHEALTHY: "Unhealthy",
    TriageState.SPLIT_BRAIN: "SplitBrain",
    TriageState.UNKNOWN: "Unknown",
}
#: Events expire after an hour, so those of broken promises are repeated
_REPEAT = timedelta(minutes=50)
_EVENTS = {POLICY: "ProtectionLost", STATUS: "StatusNotWritten", GAP: "BackupGap", SPACE: "NearlyFull"}
_DEAD_RUN_EVENTS = {
    FAILOVER_OFF: "FailoverOff",
    INTERRUPTED: "RepairInterrupted",
    ABANDONED: "ScratchClusterLeft",
}


def _event(reason: Reason) -> EventText:
    if reason.code in _DEAD_RUN_EVENTS:
        return EventText(_DEAD_RUN_EVENTS[reason.code], f"{reason.text}   [{reason.next}]", warning=True)
    name = _EVENTS.get(reason.about, f"{camel_case(reason.about)}Overdue")
    command = f"   [{reason.next}]" if reason.about == SPACE else ""
    return EventText(name, with_hint(reason.text, reason.hint) + command, warning=True)


def _may_pass(reason: Reason, now: datetime) -> bool:
    """Whether it is too early for a message: a retry is to come, or evidence has only just gone missing."""
    missing = reason.unread or reason.code == "health.unknown"
    return reason.retrying or (missing and now < reason.since + PATIENCE)


class Announcer:
    """No method raises. Objects are only written by `flush`, so that a task never waits for that; Events are
    written at once, except those of broken promises. Up to `at_once` writes are sent at the same time.
    """

    def __init__(
        self,
        api: Kubernetes,
        requests: Requests,
        events: Events,
        metrics: Metrics,
        reporter: Reporter,
        *,
        at_once: int = 8,
        messenger: Messenger | None = None,
    ) -> None:
        self._api = api
        self._requests = requests
        self._events = events
        self._metrics = metrics
        self._reporter = reporter
        self.at_once = at_once
        self._messenger = messenger
        self._known: frozenset[ClusterRef] = frozenset()
        #: current problems, which were already published: of the policies of clusters, and all others
        self._policy_problems: set[tuple[ClusterRef, str]] = set()
        self._problems: set[str] = set()
        #: the writes by their purpose and subject; ``status`` is that of the subject's own object
        self._outbox: Outbox[tuple[str, Subject]] = Outbox(at_once)
        #: the annotations that are not written yet, without their prefix; None removes one
        self._changes: dict[ClusterRef, dict[str, str | None]] = {}
        #: the records of each cluster as they are written or about to be, and the version of the object then
        self._recorded: dict[ClusterRef, tuple[str, str]] = {}
        #: the reasons of each subject, with the time of their last Event; "" is the operator itself
        self._verdicts: dict[Subject, dict[tuple[str, ...], tuple[Reason, datetime]]] = {}
        self._uncovered = UncoveredClusters()
        #: the databases that each cluster has dropped last, and the repository whose backup has found that
        self._dropped: dict[ClusterRef, tuple[str, str]] = {}
        #: the gaps of each cluster's last backup that are accepted in its repository, and so are not over
        self._accepted: dict[Subject, list[str]] = {}
        self._policies: Mapping[str, tuple[Json, str]] = {}
        self._managed: Mapping[ClusterRef, ManagedCluster] = {}
        self._unlisted: list[Json] = []
        self._policies_changed = False
        #: the last triage result of each cluster, and its reason; the annotations may be older
        self._results: dict[ClusterRef, tuple[str, str]] = {}
        self._health_changed: set[ClusterRef] = set()
        #: the recent backups of each cluster, and their days; its annotations may be older
        self._recent: dict[ClusterRef, tuple[str, str]] = {}
        #: why unhealthy clusters are not repaired
        self._not_repaired: dict[ClusterRef, str] = {}
        #: what dead runs have left on each cluster; its annotations may be older
        self._dead_runs: dict[ClusterRef, list[Fact]] = {}
        metrics.stepped()

    # -- clusters ----------------------------------------------------------------------------------------

    def adopted(self, managed: ManagedCluster, since: datetime) -> None:
        """Show on the object of a cluster that the operator manages it, unless it shows that."""
        if managed.since is None or managed.found.annotations.get(f"{PREFIX}managed") != "true":
            changes = {"managed": "true", "managed-since": stamp(since.replace(microsecond=0))}
            self._annotate(managed.found, changes)

    def released(self, found: FoundCluster) -> None:
        """A cluster was excluded. From now on, it is no alarm if it loses its policy."""
        self._annotate(found, {"managed": "false", ANNOTATION: None})

    def update_policy(self, managed: ManagedCluster) -> None:
        """A cluster is new, or its policy has changed."""
        found = managed.found
        self._metrics.set_times(
            found.cluster,
            proven=annotated_time(found, LAST[TaskKind.BACKUP]),
            native=annotated_time(found, LAST[TaskKind.NATIVE]),
            verified=annotated_time(found, LAST[TaskKind.VERIFY]),
            native_verified=annotated_time(found, LAST[TaskKind.NATIVE_VERIFY]),
            repaired=annotated_time(found, LAST[TaskKind.REPAIR]),
        )
        if not managed.policy.active:
            self._metrics.suspended(found.cluster)

    def update_clusters(
        self, managed: Mapping[ClusterRef, ManagedCluster], problems: Collection[str]
    ) -> None:
        """Publish the number of managed clusters, and each new problem once."""
        for cluster in self._known - managed.keys():
            self._metrics.forget(cluster)
            self._dropped.pop(cluster, None)
            self._dead_runs.pop(cluster, None)
            self._accepted.pop(cluster, None)
            self._outbox.drop(("status", cluster))
            for known in (self._changes, self._recorded, self._not_repaired, self._results, self._recent):
                known.pop(cluster, None)
        self._known = frozenset(managed)
        engines = Counter(cluster.engine for cluster, one in managed.items() if one.policy.policy)
        for engine in self._requests.plugins.engines:
            self._metrics.managed(engine, engines[engine])
        current = {(cluster, text) for cluster, one in managed.items() for text in one.policy.problems}
        for cluster, text in sorted(current - self._policy_problems, key=str):
            self._publish(managed[cluster], EventText("PolicyProblem", text, warning=True))
        for text in sorted(set(problems) - self._problems):
            self.problem(text)
        self._policy_problems, self._problems = current, set(problems)

    def update_policies(
        self,
        policies: Mapping[str, tuple[Json, str]],
        managed: Mapping[ClusterRef, ManagedCluster],
        unlisted: Mapping[str, str],
    ) -> None:
        """Set the BackupPolicies, whose status is updated by the next `flush`."""
        self._policies, self._managed, self._policies_changed = policies, managed, True
        self._unlisted = [{"engine": engine, "message": why} for engine, why in unlisted.items()]

    def update_uncovered(self, uncovered: Iterable[FoundCluster], now: datetime) -> None:
        """Tell once of each cluster that has no policy. Call this after `update_policies`."""
        text = f"it has no BackupPolicy; set its annotation {PREFIX}policy, or {PREFIX}exclude=true"
        for found in self._uncovered.new(uncovered, [body for body, _ in self._policies.values()], now):
            event = partial(self.event, found.cluster, found.declared_by, EventText("NotCovered", text))
            self.write_later("uncovered", found.cluster, event)
            if self._messenger:
                said = "backup.uncovered", "no backup covers it", text, SHOW_POLICIES
                self._messenger.notice(notice_part(found.cluster, *said), ())

    def _write_policies(self, now: datetime) -> None:
        """The status says whether a policy is valid, how many clusters have it, and whether it is kept."""
        clusters: Counter[str] = Counter()
        subjects: defaultdict[str, set[Subject]] = defaultdict(set)
        for cluster, one in self._managed.items():
            policy = one.policy
            clusters[policy.policy] += 1
            if self._verdicts:
                used = {cluster, *policy.repositories, *policy.copy_to}
                subjects[policy.policy] |= self._verdicts.keys() & used
        # the clusters that the operator cannot see may have any policy
        unmanaged = self._verdicts.keys() - self._managed.keys()
        unseen = {subject for subject in unmanaged if subject == "" or isinstance(subject, ClusterRef)}
        for name, (body, problem) in self._policies.items():
            reasons = [
                (str(subject), reason)
                for subject in sorted(subjects[name] | unseen, key=str)
                for reason, _ in self._verdicts[subject].values()
            ]
            status = policy_status(body, clusters[name], problem, now, reasons)
            if self._unlisted or "unlisted" in (body.get("status") or {}):
                status["unlisted"] = self._unlisted
            if told := self._uncovered.told:
                status[TOLD] = stamp(told)
            self._outbox.put(("policy", name), partial(self._write_policy, body, status))

    def _write_policy(self, body: Json, status: Json) -> None:
        write(self._api, POLICIES, body, status)
        # the next status is compared with this one, even if the object has not been read again
        body["status"] = status

    def triaged(self, managed: ManagedCluster, finished: Finished, now: datetime) -> None:
        """A triage has ended. An Event is written only if the result has changed."""
        cluster = managed.found.cluster
        if finished.error is not None:
            state, reason, healths = TriageState.UNKNOWN, finished.error.message, Counter[str]()
        else:
            state, reason = verdict(finished.data)
            healths = Counter(member.health for member in finished.data.members)
        self._metrics.reconciled(cluster.engine, succeeded=finished.error is None)
        self._metrics.triaged(cluster, state, healthy=healths[Health.HEALTHY], total=healths.total(), at=now)
        before, reason = self._last_triage(managed)[0], reason[:1000]
        if self._last_triage(managed) != (state, reason):
            self._health_changed.add(cluster)
        self._results[cluster] = str(state), reason
        if state != before and (before or state != TriageState.HEALTHY):
            message = f"{reason or 'every member is healthy'}   [{managed.request.command('triage')}]"
            self._publish(managed, EventText(_REASONS[state], message, warning=state != TriageState.HEALTHY))
        changes = {"last-triage": stamp(now.replace(microsecond=0)), "last-triage-result": str(state)}
        findings = {
            "last-triage-reason": reason or None,
            "last-triage-report": triage_report(finished.data),
        }
        self._annotate(managed.found, changes | findings)

    def health(self, managed: ManagedCluster) -> list[Triaged]:
        """The result of the last triage, if the policy keeps it up to date."""
        state, reason = self._last_triage(managed)
        known = managed.policy.active and managed.policy.triage and state in _REASONS
        return [Triaged(state, reason, managed.found.cluster.flags)] if known else []

    def update_dead_runs(self, managed: ManagedCluster, dead_runs: DeadRuns) -> None:
        """The journal and the Leases of a cluster were read."""
        cluster = managed.found.cluster
        facts = dead_runs.facts(managed.found, cluster.flags)
        has_changed = facts != self.dead_run_facts(managed)
        self._dead_runs[cluster] = facts
        if has_changed:
            self._health_changed.add(cluster)
        if has_changed or dead_runs != DeadRuns.published(managed.found):
            self._annotate(managed.found, dead_runs.annotations)

    def dead_run_facts(self, managed: ManagedCluster) -> list[Fact]:
        """What dead runs have left on a cluster. Until that is read, the last leader's word counts."""
        cluster = managed.found.cluster
        if cluster in self._dead_runs:
            return self._dead_runs[cluster]
        return DeadRuns.published(managed.found).facts(managed.found, cluster.flags)

    def health_changed(self) -> set[ClusterRef]:
        """The clusters whose `health` or `dead_run_facts` have changed since the last call."""
        clusters, self._health_changed = self._health_changed, set()
        return clusters

    def _last_triage(self, managed: ManagedCluster) -> tuple[str, str]:
        found = managed.found
        written = found.annotation("last-triage-result"), found.annotation("last-triage-reason")
        return self._results.get(found.cluster, written)

    def repairing(self, task: Task, managed: ManagedCluster, reason: str) -> None:
        """The operator has decided to repair a cluster."""
        self._not_repaired.pop(managed.found.cluster, None)
        command = shlex.join(self._requests.command(task, managed.found, managed.policy))
        self._publish(managed, EventText("Repairing", f"{reason}   [{command}]"))

    def not_repairing(self, managed: ManagedCluster, reason: str) -> None:
        """An unhealthy cluster is not repaired yet. An Event is written only if the reason has changed.
        `reason` is "" if the cluster is healthy.
        """
        cluster = managed.found.cluster
        if reason and reason != self._not_repaired.get(cluster):
            command = f"{managed.request.command('repair')} --dry-run"
            self._publish(managed, EventText("NotRepairedYet", f"{reason}   [{command}]"))
        self._not_repaired[cluster] = reason

    # -- promises ----------------------------------------------------------------------------------------

    def recorded(self, managed: ManagedCluster, records: Records, reasons: Collection[Reason]) -> None:
        """Publish the records of a cluster's promises."""
        cluster = managed.found.cluster
        text = annotation_of(records, str(cluster))
        version = managed.found.declared_by.version if managed.found.declared_by else ""
        written, then = self._recorded.get(cluster, ("", None))
        if then != version and ANNOTATION not in self._changes.get(cluster, {}):
            written = managed.found.annotations.get(PREFIX + ANNOTATION, "[]")
        self._recorded[cluster] = text, version
        if text != written:
            self._annotate(managed.found, {ANNOTATION: text})
        backups = (TaskKind.BACKUP, TaskKind.NATIVE)
        failed = (one.due for promise, one in records.items() if promise.kind in backups and one.error)
        late = (reason.since for reason in reasons if promise_of(reason) in backups and not reason.retrying)
        self._metrics.backup_due(cluster, min(filter(None, (*failed, *late)), default=None))

    def is_recorded(self, managed: ManagedCluster) -> bool:
        """Whether the object of a cluster shows the records that were published last."""
        text, _ = self._recorded.get(managed.found.cluster, ("", ""))
        return text == managed.found.annotations.get(PREFIX + ANNOTATION, "[]")

    def judged(
        self, subject: Subject, about: ClusterObject | None, reasons: Iterable[Reason], now: datetime
    ) -> None:
        """Publish the verdict on a subject. `about` is its object, if it has one."""
        before, after = self._verdicts.pop(subject, {}), {}
        for reason in reasons:
            # what cannot be read is the same reason, whatever the last error says
            item = reason.summary if reason.unread else reason.item
            key: tuple[str, ...] = reason.about, reason.repository, reason.code, item
            old, told = before.get(key, (reason, now - _REPEAT))
            # `triaged` writes the Events about health
            has_event = breaks_promise(reason) or reason.about == SPACE or reason.code in _DEAD_RUN_EVENTS
            if abs(now - told) >= _REPEAT and has_event:
                told = now
                self._outbox.put((str(key), subject), partial(self.event, subject, about, _event(reason)))
            after[key] = replace(reason, item=item, since=min(old.since, reason.since)), told
        if after:
            self._verdicts[subject] = after
        self._policies_changed |= before != after
        current = [reason for reason, _ in after.values()]
        self._metrics.judged(subject, current)
        if self._messenger and (before or after):
            self._tell(self._messenger, subject, current, now)

    def _tell(self, messenger: Messenger, subject: Subject, reasons: list[Reason], now: datetime) -> None:
        managed = None if isinstance(subject, str) else self._managed.get(subject)
        policies, accepted = self.policies_of(subject), managed.policy.accepted if managed else ()
        health = [reason for reason in reasons if reason.about == HEALTH]
        # a cluster whose health has become unknown is not well again
        if not any(_may_pass(reason, now) for reason in health):
            messenger.update(subject, HEALTH, [reason_part(subject, reason) for reason in health], policies)
        others = (reason for reason in reasons if reason.about != HEALTH and not _may_pass(reason, now))
        parts = [reason_part(subject, reason) for reason in others]
        messenger.update(subject, "promises", parts, policies, (*accepted, *self._accepted.get(subject, ())))

    def policies_of(self, subject: Subject) -> set[str]:
        """The policies in force for a cluster, or for the clusters that use a repository; all for ""."""
        if subject == "":
            return set(self._policies)
        if isinstance(subject, str):
            using = (one.policy for one in self._managed.values())
            policies = [one for one in using if subject in one.repositories or subject in one.copy_to]
        else:
            policies = [self._managed[subject].policy] if subject in self._managed else []
        return {one.policy for one in policies if one.active}

    def _ping(self, task: Task, ending: str) -> None:
        if self._messenger and task.cluster and (managed := self._managed.get(task.cluster)):
            self._messenger.backup(task, managed.policy.policy, ending)

    def unwritten(self, subject: Subject) -> Failure | None:
        """Why the annotations of a cluster, or the status of a repository, cannot be written."""
        return self._outbox.failures.get(("status", subject))

    # -- tasks -------------------------------------------------------------------------------------------

    def started(self, task: Task) -> None:
        """A task was started."""
        about = task.cluster or task.repository
        self._reporter.emit(PhaseStarted(str(task.kind), f"{about} ({task.name})"))
        self._ping(task, "/start")

    def ended(self, task: Task, outcome: Outcome, managed: ManagedCluster | None) -> None:
        """A task has ended: count it, and write its Event. `managed` is None if it is about a repository, or
        the cluster is no longer managed.
        """
        self._measure(task, outcome, managed)
        has_gap = managed and open_gaps(gaps_of(outcome.facts), managed.policy)
        self._ping(task, "" if outcome.is_done and not has_gap else "/fail")
        if managed and task.kind is TaskKind.BACKUP:
            self._accepted[task.subject] = str(outcome.facts.get("accepted", "")).split()
        if managed and (dropped := outcome.facts.get("dropped")):
            self._tell_dropped(managed, str(dropped), task.repository)
        if task.kind in {TaskKind.RESTORE, TaskKind.PLAN}:
            return  # the Events are on the DatabaseRestore
        found, policy = (managed.found, managed.policy) if managed else (None, None)
        event = event_of(task, outcome, self._requests.command(task, found, policy))
        self.event(task.subject, found.declared_by if found else None, event)

    def _tell_dropped(self, managed: ManagedCluster, names: str, repository: str) -> None:
        cluster = managed.found.cluster
        told, first = self._dropped.get(cluster, ("", ""))
        if told == names and first != repository:
            return  # the backup to each repository finds the same
        self._dropped[cluster] = names, repository
        text = f"dropped since the last backup: {names}; older backups have the data until they are pruned"
        flags = f"{cluster.flags} --backups-path {location_of(repository)}"
        command = f"hasteward get backups {flags}"
        self._publish(managed, EventText("DatabaseDropped", f"{text}   [{command}]"))
        if self._messenger:
            part = notice_part(cluster, "backup.dropped", "a database was dropped", text, command)
            self._messenger.notice(part, [managed.policy.policy])

    def succeeded(self, task: Task, outcome: Outcome, managed: ManagedCluster) -> None:
        """Show on the object of a cluster when a task of this kind last succeeded."""
        changes, cluster = annotations_of(task, outcome, managed.policy), managed.found.cluster
        if task.kind is TaskKind.BACKUP and outcome.facts.get("snapshot"):
            written = (managed.found.annotation(name) for name in (RECENT, DAYS))
            recent, days = self._recent.get(cluster) or written
            day = outcome.begun.astimezone(UTC).date()
            self._recent[cluster] = recent_backups(recent, task, outcome), backup_days(days, day)
            changes[RECENT], changes[DAYS] = self._recent[cluster]
        if changes:
            self._annotate(managed.found, changes)

    def vanished(self, managed: ManagedCluster, repository: str, before: datetime) -> None:
        """Stop listing the cluster's backups in a repository from `before` that time."""
        found = managed.found
        recent, days = self._recent.get(found.cluster, (found.annotation(RECENT), found.annotation(DAYS)))
        recent = remaining_backups(recent, repository, before)
        days = days if recent else ""
        self._recent[found.cluster] = recent, days
        self._annotate(found, {RECENT: recent or None, DAYS: days or None})

    def _measure(self, task: Task, outcome: Outcome, managed: ManagedCluster | None) -> None:
        succeeded, ended = outcome.succeeded, outcome.ended
        cluster = managed.found.cluster if managed else None
        self._metrics.task_ended(task.kind, succeeded=succeeded)
        if cluster is None:
            return
        if task.kind is TaskKind.BACKUP:
            self._metrics.backup_ended(
                cluster,
                task.repository,
                succeeded=succeeded,
                at=ended,
                seconds=(ended - outcome.begun).total_seconds(),
                size=outcome.facts.get("size"),
            )
            self._metrics.set_times(cluster, proven=ended if outcome.is_done else None)
        elif task.kind is TaskKind.NATIVE and succeeded:
            self._metrics.set_times(cluster, native=ended)
        elif task.kind is TaskKind.VERIFY:
            self._metrics.verify_ended(cluster, succeeded=succeeded, at=ended)
        elif task.kind is TaskKind.NATIVE_VERIFY:
            self._metrics.native_verify_ended(cluster, succeeded=succeeded, at=ended)
        elif task.kind is TaskKind.REPAIR and task.purpose is not Purpose.UNPAUSE:
            self._metrics.repair_ended(cluster, succeeded=succeeded, at=ended)

    def update_queue(self, queue: Queue) -> None:
        """Publish the number of waiting and running tasks."""
        waits, runs = Counter(one.kind for one in queue.waiting), Counter(one.kind for one in queue.running)
        self._metrics.queue(waits, runs, since=queue.oldest)

    # -- writing -----------------------------------------------------------------------------------------

    def write_later(self, purpose: str, subject: Subject, act: Callable[[], None]) -> None:
        """Let `flush` call `act` until it raises no Api* error."""
        self._outbox.put((purpose, subject), act)

    def flush(self, now: datetime, proceed: Callable[[], bool]) -> list[Subject]:
        """Write to objects, a few at a time, as long as `proceed` returns true. This completes a step.

        Returns the subjects for which `unwritten` has changed.
        """
        if self._policies_changed:
            self._policies_changed = False
            self._write_policies(now)
        changed = self._outbox.flush(now, proceed)
        for key in changed:
            if failure := self._outbox.failures.get(key):
                self.problem(f"{key[1]}: {failure.message}")
        self._metrics.stepped()
        return [subject for purpose, subject in changed if purpose == "status"]

    def problem(self, text: str) -> None:
        """Log a problem that is not about a single cluster."""
        self._reporter.emit(Warned("operator.problem", text))

    def _publish(self, managed: ManagedCluster, event: EventText) -> None:
        self.event(managed.found.cluster, managed.found.declared_by, event)

    def event(self, subject: Subject, about: ClusterObject | None, event: EventText) -> None:
        """Log an Event, and write it if the subject has an object."""
        text = f"{subject}: {event.message}"
        self._reporter.emit(Warned(event.reason, text) if event.warning else StepDone(event.reason, text))
        if about:
            self._events.record(about, event.reason, event.message, warning=event.warning)

    def _annotate(self, found: FoundCluster, changes: Mapping[str, str | None]) -> None:
        if found.declared_by:
            self._changes.setdefault(found.cluster, {}).update(changes)
            self.write_later("status", found.cluster, partial(self._patch, found.cluster, found.declared_by))

    def _patch(self, cluster: ClusterRef, target: ClusterObject) -> None:
        annotations = {PREFIX + name: text for name, text in self._changes.get(cluster, {}).items()}
        with contextlib.suppress(ApiNotFound):  # the cluster was deleted
            self._api.patch(
                target.resource, target.namespace, target.name, {"metadata": {"annotations": annotations}}
            )
        self._changes.pop(cluster, None)

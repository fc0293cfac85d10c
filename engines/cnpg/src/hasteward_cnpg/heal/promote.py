"""Steps that make a member the primary, and have the others follow it (see `hasteward_cnpg.plan.promote`)."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import UTC

from hasteward import (
    Act,
    Captures,
    EngineContext,
    HastewardError,
    Json,
    Known,
    Memo,
    Record,
    RunFailed,
    StepHandler,
    Wait,
    kubectl,
    short,
)
from hasteward_cnpg.collect.files import DataLocation, read_files
from hasteward_cnpg.collect.server import read_server
from hasteward_cnpg.collect.triage import cluster_body, read_cluster
from hasteward_cnpg.evidence.lsn import Lsn
from hasteward_cnpg.facts import shell
from hasteward_cnpg.facts.objects import mapping
from hasteward_cnpg.facts.scratch import RUN
from hasteward_cnpg.facts.timeline import BRANCH, READ_WAL_FILE, history_name, settings
from hasteward_cnpg.heal.base import entry_of
from hasteward_cnpg.heal.client import POLL_SECONDS, ClusterClient
from hasteward_cnpg.heal.cluster_stop import (
    CaptureStopped,
    ClusterStep,
    PauseAll,
    PerMemberStep,
    PromotionClient,
    PromotionHelperPod,
    RemovePod,
    Reread,
    StopServer,
)
from hasteward_cnpg.heal.cluster_updates import update_cluster
from hasteward_cnpg.heal.isolation import Pause, Remove
from hasteward_cnpg.heal.pods import Rejoin
from hasteward_cnpg.heal.primary_watch import PrimaryLost
from hasteward_cnpg.heal.recheck import Rechecked
from hasteward_cnpg.heal.replace import ReplaceVolumes
from hasteward_cnpg.heal.unfence import lift_fence
from hasteward_cnpg.heal.volumes import AdoptNewData, Rewind, VolumeMaintenance, run_script, script_arguments
from hasteward_cnpg.plan.acts import StepKind
from hasteward_cnpg.resources import (
    CLUSTER_STATUS,
    LABEL_INSTANCE_ROLE,
    pod_of,
)

#: seconds between messages while waiting
#: how often the new primary's pod is created, if it is deleted while it starts
_START_ATTEMPTS = 3
_PRIMARY_FIELDS = ("currentPrimary", "targetPrimary", "currentPrimaryTimestamp", "targetPrimaryTimestamp")


@dataclass(frozen=True, slots=True)
class StartTimeline:
    """Starts a new timeline at the end of the member's WAL, in its helper pod."""

    volumes: VolumeMaintenance
    client: PromotionClient

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Record the timeline and the end of the member's WAL, so that `do` can check its recovery."""
        files = read_files(context, DataLocation(self.volumes.helper(record), act.args["data"]))
        if not isinstance(files, Known):
            raise RunFailed(f"the files of {act.member} could not be read: {files}", code="heal.unread")
        position = files.value.position
        return {"end": str(position.end), "timeline": str(position.timeline)}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Recover the member to promote in its helper pod, and start a new timeline at the end of its WAL.

        Raise RunFailed if recovery stopped early, because the new primary would lack commits.
        """
        pod = self.volumes.isolate(context, record)
        # PostgreSQL takes the first timeline number that has no history file. These files occupy the numbers
        # between the member's timeline and the planned one.
        later_histories = {
            name: text
            for name, text in json.loads(act.args["histories"]).items()
            if name > history_name(int(memo["timeline"]))
        }
        options = settings(int(memo["timeline"]))
        context.check_lease()
        argv = shell.script(
            BRANCH,
            act.args["data"],
            RUN,
            record.preconditions["timeline"],
            *_files_as_arguments(later_histories),
            *options,
        )
        output = run_script(context, pod, argv, what=f"recovering {act.member}")
        reached = Lsn.parse(output.split()[-1])
        if reached < Lsn.parse(memo["end"]):
            raise RunFailed(
                f"{act.member} recovered only to {reached}, but its WAL ends at {memo['end']}",
                code="heal.not_recovered",
            )

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Mark the member's data as a standby's again, so that the operator does not rewind it.

        `isolate` does that, because a promotion's helper step sets the mark. The new timeline stays, because
        it has no commits. A member that may be serving, or has lost its PVC, is left alone.
        """
        del act, memo
        if not self.client.must_leave_alone(context, record):
            self.volumes.isolate(context, record)


def _files_as_arguments(files: Mapping[str, str]) -> list[str]:
    """Encode files as the arguments of a script: their count, then the name and the content of each file."""
    encoded = [str(len(files))]
    for name, content in sorted(files.items()):
        encoded += [name, content]
    return encoded


def _remove_recreated_pods(context: EngineContext, client: PromotionClient, record: Record) -> None:
    """Delete the pods of fenced members that a late reconciliation has recreated.

    The operator would wait for them to become ready before it creates the pod of the new primary.
    """
    facts = read_cluster(context, client.cluster)
    for entry in record.entries:
        if entry.act.kind == StepKind.REMOVE and facts.is_fenced(entry.act.member):
            Remove(client).do(context, entry.act, record, entry.memo)


class NamePrimary(ClusterStep):
    """Names the member as the primary. No instance manager runs that could react to it."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Check that the fences and the primary are as planned, and record the Cluster's status for an
        undo.
        """
        super().prepare(context, act, record)
        self.client.check_named_primary(context, record)
        status = mapping(cluster_body(context, self.client.cluster).get("status"))
        return {name: str(status[name]) for name in _PRIMARY_FIELDS if status.get(name)}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Name the member as the primary in the Cluster's status, unless it is named already.

        The current and the target primary are set at once, so that no switchover begins.
        """
        del memo
        _remove_recreated_pods(context, self.client, record)
        now = context.clock.now().astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
        fields = {
            "currentPrimary": act.member,
            "targetPrimary": act.member,
            "currentPrimaryTimestamp": now,
            "targetPrimaryTimestamp": now,
        }
        self._patch_status(context, fields, only_if=lambda primary: primary != act.member)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Name the old primary in the Cluster's status again; `memo` has the earlier values.

        Nothing changes if the Cluster does not name the promoted member, or if that member may be serving or
        has lost its PVC.
        """
        if self.client.must_leave_alone(context, record):
            return
        fields = {name: memo.get(name) for name in _PRIMARY_FIELDS}
        self._patch_status(context, fields, only_if=lambda primary: primary == act.member)

    def _patch_status(
        self, context: EngineContext, fields: Mapping[str, str | None], *, only_if: Callable[[object], bool]
    ) -> None:
        """Write `fields` to the Cluster's status, if `only_if` is true of the current primary's name."""

        def make_patch(body: Json) -> Json | None:
            current_primary = mapping(body.get("status")).get("currentPrimary")
            return {"status": dict(fields)} if only_if(current_primary) else None

        update_cluster(context, self.client, make_patch, resource=CLUSTER_STATUS)


@dataclass(frozen=True, slots=True)
class StartPrimary:
    """Has the operator create the pod of the new primary, and none for the others yet."""

    client: PromotionClient
    pause: Pause

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Raise Refused if a fence was lifted, or if the operator is down and could not start the new
        primary.
        """
        del act
        self.client.check_fences(context, record)
        self.client.check_operator(context)
        return {}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Start the new primary, and wait until it accepts writes.

        Reconciliation is resumed only until the operator has created the primary's pod. Then it is paused
        again, so that the other members get no pods yet.
        """
        del memo
        for _ in range(_START_ATTEMPTS - 1):
            with contextlib.suppress(PrimaryLost):
                return self._start(context, act, record)
        return self._start(context, act, record)

    def _start(self, context: EngineContext, act: Act, record: Record) -> None:
        """Start the new primary once. Raise PrimaryLost if its pod is deleted before it accepts writes."""
        pause_entry = entry_of(record, StepKind.PAUSE)
        # A resumed run may find the new primary running already.
        if self._why_not_writable(context, act, record):
            if self.client.pod(context, act.member) is None:
                self.pause.do(context, pause_entry.act, record, pause_entry.memo)
                _remove_recreated_pods(context, self.client, record)
            lift_fence(context, self.client, act.member)
            self.pause.undo(context, pause_entry.act, record, pause_entry.memo)
            self._wait_for(
                context,
                act,
                f"the operator to create pod {act.member}",
                lambda: self._why_no_pod(context, act),
            )
        self.pause.do(context, pause_entry.act, record, pause_entry.memo)
        self._wait_for(
            context,
            act,
            f"{act.member} to accept writes",
            lambda: self._why_still_starting(context, act, record),
        )

    def _why_still_starting(self, context: EngineContext, act: Act, record: Record) -> str:
        """Return why the new primary does not accept writes yet. Raise PrimaryLost if its pod is gone."""
        if self.client.pod(context, act.member) is None:
            raise PrimaryLost(f"the pod of the new primary {act.member} was deleted")
        return self._why_not_writable(context, act, record)

    def _why_no_pod(self, context: EngineContext, act: Act) -> str:
        """Return "" once the new primary has a pod with the primary label, otherwise the reason to wait.

        The label routes clients to the pod. The operator adds it after it has created the pod.
        """
        self.client.check_still_primary(context, act.member)
        pod = mapping(self.client.pod(context, act.member))
        labels = mapping(mapping(pod.get("metadata")).get("labels"))
        return "" if labels.get(LABEL_INSTANCE_ROLE) == "primary" else "it is not there yet"

    def _why_not_writable(self, context: EngineContext, act: Act, record: Record) -> str:
        """Return why the promoted member does not accept writes on its new timeline yet; "" if it does."""
        self.client.check_still_primary(context, act.member)
        try:
            server = read_server(short(context), pod_of(self.client.cluster, act.member))
        except (HastewardError, ValueError) as error:
            return str(error)
        if server.in_recovery or server.timeline < int(record.preconditions["timeline"]):
            return f"it is {'a standby' if server.in_recovery else 'a primary'} on timeline {server.timeline}"
        return ""

    def _wait_for(self, context: EngineContext, act: Act, goal: str, why_waiting: Callable[[], str]) -> None:
        """Wait for one stage of the new primary's start, which `goal` names in the progress messages.

        `why_waiting` returns what is still missing, or "" once the goal is reached. Raise RunFailed after
        ``--heal-timeout``.
        """
        cluster = self.client.cluster
        wait = Wait(context, "heal", goal, context.tuning.heal_seconds)
        while why := why_waiting():
            if wait.is_over:
                raise RunFailed(
                    f"after {wait.waited:.0f} s still waiting for {goal}: {wait.explain(why)}",
                    hint=kubectl(f"describe pod {act.member} -n {cluster.namespace}"),
                    code="heal.start",
                )
            wait.sleep(POLL_SECONDS, why, pod=pod_of(cluster, act.member))

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Do nothing: clients may have written to the new primary, so its start cannot be undone."""


class FollowNewPrimary(Rewind):
    """Rewinds a member to the new primary, or clones it, and adds the history of the new timeline."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Rewind or clone the member, then give it the history files up to the new primary's timeline.

        Without these files, a standby could follow an older timeline that it finds in the archive.
        """
        super().do(context, act, record, memo)
        client = self.volumes.client
        history_file = history_name(int(record.preconditions["timeline"]))
        argv = shell.script(READ_WAL_FILE, history_file)
        primary = pod_of(client.cluster, record.preconditions["primary"])
        history = run_script(context, primary, argv, what=f"reading {history_file}")
        files = {**json.loads(act.args["histories"]), history_file: history}
        argv = shell.script(shell.HISTORIES, *script_arguments(act, *_files_as_arguments(files)))
        run_script(context, self.volumes.helper(record), argv, what=f"adding {history_file}")


def promotion_steps(cluster_client: ClusterClient, captures: Captures) -> dict[StepKind, StepHandler]:
    """Return the handlers for a promotion, by kind of step."""
    client = PromotionClient(cluster_client.cluster)
    pause = PauseAll(client)
    helper = PromotionHelperPod(client)
    isolation: dict[StepKind, StepHandler] = {
        StepKind.FENCE: StopServer(client),
        StepKind.PAUSE: pause,
        StepKind.REMOVE: RemovePod(client, helper),
        StepKind.HELPER: helper,
    }
    volumes = VolumeMaintenance(client, isolation)
    member_steps: dict[StepKind, StepHandler] = {
        **isolation,
        StepKind.HELPER: Rechecked(helper, volumes),
        StepKind.CAPTURE: CaptureStopped(volumes, captures),
        StepKind.BRANCH: StartTimeline(volumes, client),
        StepKind.REWIND: Rechecked(FollowNewPrimary(volumes), volumes),
        StepKind.ADOPT: Rechecked(AdoptNewData(volumes), volumes),
        StepKind.REPLACE: ReplaceVolumes(volumes),
        StepKind.REJOIN: Rejoin(client),
    }
    cluster_steps: dict[StepKind, StepHandler] = {
        StepKind.REREAD: Reread(client),
        StepKind.NAME: NamePrimary(client),
        StepKind.START: StartPrimary(client, pause),
    }
    return {kind: PerMemberStep(step, client) for kind, step in member_steps.items()} | cluster_steps

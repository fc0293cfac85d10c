"""Steps that make a member the primary, and have the others follow it (see `hasteward_cnpg.plan.promote`)."""

from __future__ import annotations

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
    StepDone,
    StepHandler,
    short,
)
from hasteward_cnpg.collect import cluster_body, read_cluster
from hasteward_cnpg.collect.files import Place, read_files
from hasteward_cnpg.collect.server import read_server
from hasteward_cnpg.evidence import Lsn
from hasteward_cnpg.facts import shell
from hasteward_cnpg.facts.objects import mapping
from hasteward_cnpg.facts.scratch import RUN
from hasteward_cnpg.facts.timeline import BRANCH, READ_WAL_FILE, history_name, settings
from hasteward_cnpg.heal.base import entry_of
from hasteward_cnpg.heal.client import POLL_SECONDS, ClusterClient
from hasteward_cnpg.heal.data import (
    Adopt,
    Rewind,
    VolumeMaintenance,
    arguments,
    run_script,
)
from hasteward_cnpg.heal.pods import Rejoin
from hasteward_cnpg.heal.recheck import Rechecked
from hasteward_cnpg.heal.replace import ReplaceVolumes
from hasteward_cnpg.heal.stopped import (
    CaptureStopped,
    Client,
    ClusterStep,
    OneMember,
    OwnVolumes,
    PauseAll,
    RemovePod,
    Reread,
    StopServer,
)
from hasteward_cnpg.heal.switches import (
    Pause,
    Remove,
    update_cluster,
)
from hasteward_cnpg.heal.unfence import lift_fence
from hasteward_cnpg.plan.acts import Kind
from hasteward_cnpg.resources import (
    CLUSTER_STATUS,
    LABEL_INSTANCE_ROLE,
    pod_of,
)

#: seconds between messages while waiting
_REPORT_SECONDS = 15.0
_STATUS = ("currentPrimary", "targetPrimary", "currentPrimaryTimestamp", "targetPrimaryTimestamp")


@dataclass(frozen=True, slots=True)
class Branch:
    """Starts a new timeline at the end of the member's WAL, in its helper pod."""

    volumes: VolumeMaintenance
    client: Client

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Records where its WAL ends."""
        found = read_files(context, Place(self.volumes.helper(record), act.args["data"]))
        if not isinstance(found, Known):
            raise RunFailed(f"the files of {act.member} could not be read: {found}", code="heal.unread")
        position = found.value.position
        return {"end": str(position.end), "timeline": str(position.timeline)}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Raises RunFailed unless all of its WAL was recovered."""
        pod = self.volumes.isolate(context, record)
        files = {
            name: text
            for name, text in json.loads(act.args["histories"]).items()
            if name > history_name(int(memo["timeline"]))
        }
        options = settings(int(memo["timeline"]))
        context.check_lease()
        argv = shell.script(
            BRANCH, act.args["data"], RUN, record.preconditions["timeline"], *_pairs(files), *options
        )
        output = run_script(context, pod, argv, what=f"recovering {act.member}")
        reached = Lsn.parse(output.split()[-1])
        if reached < Lsn.parse(memo["end"]):
            raise RunFailed(
                f"{act.member} recovered only to {reached}, but its WAL ends at {memo['end']}",
                code="heal.not_recovered",
            )

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """The timeline stays, because it has no commits; the data is marked as a standby's again."""
        del act, memo
        if not self.client.left_alone(context, record):
            self.volumes.isolate(context, record)


def _pairs(files: Mapping[str, str]) -> list[str]:
    """Files as arguments of a script: their number, then each name and text."""
    return [str(len(files)), *(part for pair in sorted(files.items()) for part in pair)]


def _remove_pods(context: EngineContext, client: Client, record: Record) -> None:
    """Delete the fenced pods that a late pass of the operator has created. It would wait for them to become
    ready before it creates that of the new primary.
    """
    facts = read_cluster(context, client.cluster)
    for entry in record.entries:
        if entry.act.kind == Kind.REMOVE and facts.is_fenced(entry.act.member):
            Remove(client).do(context, entry.act, record, entry.memo)


class Name(ClusterStep):
    """Names the member as the primary. No instance manager runs that could react to it."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Records the status."""
        super().prepare(context, act, record)
        self.client.promoted(context, record)
        status = mapping(cluster_body(context, self.client.cluster).get("status"))
        return {name: str(status[name]) for name in _STATUS if status.get(name)}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Both fields at once, so that no switchover begins."""
        del memo
        _remove_pods(context, self.client, record)
        now = context.clock.now().astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
        wanted = dict(zip(_STATUS, (act.member, act.member, now, now), strict=True))
        self._write(context, lambda status: None if status.get(_STATUS[0]) == act.member else wanted)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Restore the status, unless another member has become the primary, or this one has started."""
        if self.client.left_alone(context, record):
            return
        wanted = {name: memo.get(name) for name in _STATUS}
        self._write(context, lambda status: wanted if status.get(_STATUS[0]) == act.member else None)

    def _write(
        self, context: EngineContext, new: Callable[[Mapping[str, object]], Mapping[str, str | None] | None]
    ) -> None:
        def change(body: Json) -> Json | None:
            wanted = new(mapping(body.get("status")))
            return None if wanted is None else {"status": dict(wanted)}

        update_cluster(context, self.client, change, CLUSTER_STATUS)


@dataclass(frozen=True, slots=True)
class Start:
    """Has the operator create the pod of the new primary, and none for the others yet."""

    client: Client
    pause: Pause

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Refused without an operator: nothing would start the new primary."""
        del act
        self.client.check_fences(context, record)
        self.client.check_operator(context)
        return {}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """As soon as its pod exists, reconciliation is paused again."""
        del memo
        entry = entry_of(record, Kind.PAUSE)
        if self._why_not(context, act, record):
            if self.client.pod(context, act.member) is None:
                self.pause.do(context, entry.act, record, entry.memo)
                _remove_pods(context, self.client, record)
            lift_fence(context, self.client, act.member)
            self.pause.undo(context, entry.act, record, entry.memo)
            self._wait(context, f"the operator creates pod {act.member}", lambda: self._no_pod(context, act))
        self.pause.do(context, entry.act, record, entry.memo)
        self._wait(context, f"{act.member} accepts writes", lambda: self._why_not(context, act, record))

    def _no_pod(self, context: EngineContext, act: Act) -> str:
        """The label routes clients to it; the operator adds it after it has created the pod."""
        self.client.check_still_primary(context, act.member)
        labels = mapping(mapping(mapping(self.client.pod(context, act.member)).get("metadata")).get("labels"))
        return "" if labels.get(LABEL_INSTANCE_ROLE) == "primary" else "it is not there yet"

    def _why_not(self, context: EngineContext, act: Act, record: Record) -> str:
        self.client.check_still_primary(context, act.member)
        try:
            server = read_server(short(context), pod_of(self.client.cluster, act.member))
        except (HastewardError, ValueError) as error:
            return str(error)
        if server.in_recovery or server.timeline < int(record.preconditions["timeline"]):
            return f"it is {'a standby' if server.in_recovery else 'a primary'} on timeline {server.timeline}"
        return ""

    def _wait(self, context: EngineContext, what: str, missing: Callable[[], str]) -> None:
        started = reported = context.clock.monotonic()
        while why := missing():
            now = context.clock.monotonic()
            if now - started > context.tuning.heal_seconds:
                raise RunFailed(
                    f"after {now - started:.0f} s still waiting until {what}: {why}", code="heal.start"
                )
            if now - reported > _REPORT_SECONDS:
                reported = now
                context.reporter.emit(StepDone("heal", f"waiting until {what}: {why}"))
            context.clock.sleep(POLL_SECONDS)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Cannot be undone: clients may have written."""


class Follow(Rewind):
    """Rewinds a member to the new primary, or clones it, and adds the history of the new timeline."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Without these files, a standby could follow an older timeline that it finds in the archive."""
        super().do(context, act, record, memo)
        client, name = self.volumes.client, history_name(int(record.preconditions["timeline"]))
        argv = shell.script(READ_WAL_FILE, name)
        primary = pod_of(client.cluster, record.preconditions["primary"])
        text = run_script(context, primary, argv, what=f"reading {name}")
        files = {**json.loads(act.args["histories"]), name: text}
        argv = shell.script(shell.HISTORIES, *arguments(act, *_pairs(files)))
        run_script(context, self.volumes.helper(record), argv, what=f"adding {name}")


def promotion_steps(found: ClusterClient, captures: Captures) -> dict[Kind, StepHandler]:
    """The steps of a promotion by their kind."""
    client = Client(found.cluster)
    pause, helper = PauseAll(client), OwnVolumes(client)
    isolation: dict[Kind, StepHandler] = {
        Kind.FENCE: StopServer(client),
        Kind.PAUSE: pause,
        Kind.REMOVE: RemovePod(client, helper),
        Kind.HELPER: helper,
    }
    volumes = VolumeMaintenance(client, isolation)
    members: dict[Kind, StepHandler] = {
        **isolation,
        Kind.HELPER: Rechecked(helper, volumes),
        Kind.CAPTURE: CaptureStopped(volumes, captures),
        Kind.BRANCH: Branch(volumes, client),
        Kind.REWIND: Rechecked(Follow(volumes), volumes),
        Kind.ADOPT: Rechecked(Adopt(volumes), volumes),
        Kind.REPLACE: ReplaceVolumes(volumes),
        Kind.REJOIN: Rejoin(client),
    }
    whole: dict[Kind, StepHandler] = {
        Kind.REREAD: Reread(client),
        Kind.NAME: Name(client),
        Kind.START: Start(client, pause),
    }
    return {kind: OneMember(step, client) for kind, step in members.items()} | whole

"""Steps that stop all members of a cluster, the primary too, and read and capture their data.

The steps on single members are those of every repair. They see a record that is about one member only, and a
client that knows that the primary is being replaced.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from hasteward import (
    Act,
    ActState,
    EngineContext,
    HastewardError,
    Memo,
    PodRef,
    Record,
    RunFailed,
    StepHandler,
    Warned,
)
from hasteward_cnpg.analyse.authority import judge
from hasteward_cnpg.analyse.promotion import not_promotable
from hasteward_cnpg.collect import read_cluster, reread_all
from hasteward_cnpg.collect.files import Place
from hasteward_cnpg.diagnose.commands import promote
from hasteward_cnpg.evidence import ClusterFacts
from hasteward_cnpg.facts import shell
from hasteward_cnpg.facts.names import ordinal_of
from hasteward_cnpg.facts.objects import parse_fences
from hasteward_cnpg.facts.timeline import MARK
from hasteward_cnpg.heal.base import Step, entry_of, helper_of
from hasteward_cnpg.heal.client import POLL_SECONDS, ClusterClient, Donor
from hasteward_cnpg.heal.data import Capture, run_script
from hasteward_cnpg.heal.pods import HelperPod
from hasteward_cnpg.heal.switches import (
    Fence,
    Pause,
    Remove,
    annotation,
    fenced_by,
    remove_fence,
)
from hasteward_cnpg.plan.acts import Kind
from hasteward_cnpg.resources import (
    DATA_DIRECTORY,
    FENCED_INSTANCES,
    pod_of,
)

#: an operator that recreates a pod does it within this time, unless another pod is not ready
_POD_SECONDS = 60.0


class Client(ClusterClient):
    """The cluster while its primary is replaced: the primary is treated like every other member."""

    def check_not_primary(self, context: EngineContext, member: str) -> ClusterFacts:
        """The Cluster. Refused during a switchover."""
        del member
        facts = read_cluster(context, self.cluster)
        if facts.switching:
            raise self.refused(
                "switchover",
                f"a switchover from {facts.current_primary} to {facts.target_primary} is in progress",
            )
        return facts

    def donor(self, context: EngineContext, record: Record) -> Donor:
        """The promoted member. Refused if another one is the primary by now."""
        found = super().donor(context, record)
        if found.name != record.preconditions["primary"]:
            raise self.refused("primary_changed", f"{found.name} is the primary by now")
        return found

    def blocked(self, context: EngineContext, member: str) -> bool:
        """Never: a promotion brings all other members back too, so it is worth waiting for the pod."""
        del context, member
        return False

    def promoted(self, context: EngineContext, record: Record) -> bool:
        """Whether the Cluster has come to name the member; a primary that is down may be named from the
        start. Refused if it names neither this one nor the old primary.
        """
        named = self.check_not_primary(context, record.target.member).current_primary
        if named not in {record.preconditions["old"], record.preconditions["primary"]}:
            raise self.refused("primary_changed", f"{named} has become the primary since the plan was made")
        return named != record.preconditions["old"]

    def check_fences(self, context: EngineContext, record: Record) -> None:
        """Refused if a member that we have stopped may run: what was read and captured is outdated then."""
        facts = read_cluster(context, self.cluster)
        for entry in record.entries:
            if entry.act.kind == Kind.FENCE and entry.over and not facts.is_fenced(entry.act.member):
                raise self.refused("fence_lifted", f"our fence of {entry.act.member} was lifted")

    def left_alone(self, context: EngineContext, record: Record) -> bool:
        """Whether a rollback must not touch the member to promote: it is gone, or may have clients."""
        name, facts = record.preconditions["primary"], read_cluster(context, self.cluster)
        if _was_started(record) or self.claim(context, name) != record.preconditions[f"claim {name}"]:
            return True
        if name == facts.target_primary and not facts.is_fenced(name):
            return self.pod(context, name) is not None
        return self.in_service(context, name)


def _was_started(record: Record) -> bool:
    return entry_of(record, Kind.START).state is not ActState.PENDING


def stays_fenced(facts: ClusterFacts, record: Record, member: str) -> bool:
    """Whether it is a former primary whose promotion is undone: it would lose its commits by following."""
    known = record.preconditions
    if known.get("own") != "yes" or member != known["primary"] or not facts.is_fenced(member):
        return False
    return member == known["old"] or member != facts.target_primary


def of_member(record: Record, member: str) -> Record:
    """The part of the treatment that is about one member."""
    known = record.preconditions
    mine = {"pod": known[f"pod {member}"], "claim": known[f"claim {member}"], "follows": "yes"}
    entries = tuple(
        entry
        for entry in record.entries
        if entry.act.member == member or entry.act.kind in {Kind.PAUSE, Kind.START}
    )
    target = replace(record.target, member=member, ordinal=ordinal_of(member) or 0)
    return replace(record, target=target, preconditions={**known, **mine}, entries=entries)


@dataclass(frozen=True, slots=True)
class OneMember:
    """Performs a step with the part of the record that is about its member."""

    step: StepHandler
    client: Client

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Until the new primary starts, all our fences must hold."""
        if not _was_started(record):
            self.client.check_fences(context, record)
        return self.step.prepare(context, act, of_member(record, act.member))

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> str | None:
        """Perform the step."""
        return self.step.do(context, act, of_member(record, act.member), memo)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Undo the step."""
        self.step.undo(context, act, of_member(record, act.member), memo)


def is_new(record: Record) -> bool:
    """Whether the record is about the member that is promoted."""
    return record.target.member == record.preconditions["primary"]


def mark(context: EngineContext, pod: PodRef, directory: str) -> None:
    """Mark the data as a standby's, so that it is not rewound when its pod starts."""
    run_script(context, pod, shell.script(MARK, directory), what="marking the data as that of a standby")


class StopServer(Fence):
    """Fences a member, the primary too."""

    client: Client

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Refused if it was changed since the plan. The member to promote may be fenced already."""
        if self.client.promoted(context, record):
            why = f"{record.preconditions['primary']} has become the primary since the plan was made"
            raise self.client.refused("primary_changed", why)
        self.client.check_operator(context)
        self.client.check_same_pod(context, act.member, record)
        text = annotation(context, self.client, FENCED_INSTANCES)
        names, note = parse_fences(text or "")
        fenced = "*" in names or (act.member in names and not is_new(record))
        if note or (fenced and "theirs" not in act.args):
            raise self.client.refused("fenced", f"{act.member} was fenced since the plan was made")
        return {} if text is None else {"was": text}

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """If the member to promote was a primary, it stays fenced: it would lose its commits by following.

        The current primary starts only in its pod: while there is none, the operator would choose another.
        """
        known, facts = record.preconditions, read_cluster(context, self.client.cluster)
        if stays_fenced(facts, record, act.member):
            text = f"{act.member} stays fenced, because its server would follow the primary and lose data"
            text += "; meanwhile the operator may create no pod for the other replicas"
            hint = promote(self.client.cluster, record.target.ordinal, force=bool(record.target.captures))
            context.reporter.emit(Warned("undo.fenced", f"{text}; promote it with: {hint}"))
            return
        if facts.target_primary != known["old"] or not facts.is_fenced(act.member):
            remove_fence(context, self.client, act.member, memo.get("was"))
            return
        if act.member != known["old"] or not known["pod"] or fenced_by(memo.get("was"), act.member):
            if self.client.pod(context, act.member) is None:
                record = replace(record, preconditions={**known, "pod": ""})
            super().undo(context, act, record, memo)
            return
        if self._without_pod(context, [act.member]):
            text = f"the operator has not recreated pod {act.member} yet, so it stays fenced"
            raise RunFailed(text, code="heal.no_pod")
        super().undo(context, act, record, memo)
        if known["own"] != "yes":  # the operator creates the other pods once the primary runs
            had = [
                name.removeprefix("pod ") for name, uid in known.items() if name.startswith("pod ") and uid
            ]
            for name in self._without_pod(context, had):
                context.reporter.emit(
                    Warned("undo.pod_waits", f"the operator has not recreated pod {name} yet")
                )

    def _without_pod(self, context: EngineContext, members: list[str]) -> list[str]:
        """Wait for the pods of these members; returns those that have none in the end."""
        deadline = context.clock.monotonic() + _POD_SECONDS
        while members := [name for name in members if self.client.pod(context, name) is None]:
            if context.clock.monotonic() > deadline:
                break
            context.clock.sleep(POLL_SECONDS)
        return members


class PauseAll(Pause):
    """Pauses reconciliation while the primary is stopped."""

    client: Client

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Records the annotation."""
        del act, record
        return self.current(context)


class OwnVolumes(HelperPod):
    """A helper pod with exclusive use of a member's volumes."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Deletes the member's pod again, if the operator has recreated it while no run was at work.

        The data of the member to promote is marked, in case that this run ends here.
        """
        Remove(self.client).do(context, entry_of(record, Kind.REMOVE).act, record, {})
        super().do(context, act, record, memo)
        if is_new(record):
            mark(context, helper_of(self.client.cluster, act), DATA_DIRECTORY)


@dataclass(frozen=True)
class RemovePod(Remove):
    """Deletes the pod of a member, the primary too."""

    client: Client
    helper: OwnVolumes

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """The Cluster must still name the old primary, or the member to promote."""
        del act
        self.client.promoted(context, record)
        return {}

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Make sure that a former primary keeps its commits when the operator recreates its pod.

        An instance manager that found the data of a primary waits for the current one, and rewinds the data
        then, be it fenced or marked meanwhile. So its pod is deleted too, before the data is marked.
        """
        if (
            not is_new(record)
            or record.preconditions["own"] != "yes"
            or self.client.left_alone(context, record)
        ):
            return
        helper = entry_of(record, Kind.HELPER).act
        try:
            self.do(context, act, record, memo)
            self.helper.do(context, helper, record, {})
            self.helper.undo(context, helper, record, {})
        except HastewardError as error:
            text = f"{act.member} may lose commits when its server starts: {error.message}"
            context.reporter.emit(Warned("undo.not_marked", text))


class ClusterStep(Step):
    """Base of the steps that are not about one member."""

    client: Client

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """All our fences must hold."""
        del act
        self.client.check_fences(context, record)
        return {}


def place_of(client: ClusterClient, record: Record, member: str) -> Place:
    """Where a stopped member's files are read: in its helper pod, or else in its own container."""
    mine = of_member(record, member)
    helper = next((entry for entry in mine.entries if entry.act.kind == Kind.HELPER), None)
    if helper is not None and helper.begun:
        return Place(helper_of(client.cluster, helper.act), DATA_DIRECTORY)
    return Place(pod_of(client.cluster, member), "")


class Reread(ClusterStep):
    """Judges the members again, now that nothing writes to their files."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Refused if commits would be lost that the plan does not capture."""
        del memo
        members = [name.removeprefix("pod ") for name in record.preconditions if name.startswith("pod ")]
        places = {name: place_of(self.client, record, name) for name in members}
        verdict = judge(reread_all(context, self.client.cluster, places))
        captures = {*record.target.captures, *((act.member,) if record.target.capture else ())}
        why = not_promotable(verdict, act.member, captures)
        if why:
            raise self.client.refused(
                "holds_more",
                f"{act.member} cannot be promoted as planned, as the stopped servers show: {why}",
            )


class CaptureStopped(Capture):
    """Saves the files of a stopped member, in its helper pod or in its own container."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Needs no primary."""
        del context, act, record
        return {}

    def place(self, context: EngineContext, act: Act, record: Record) -> Place:
        """All servers are stopped already."""
        del context
        return place_of(self.volumes.client, record, act.member)

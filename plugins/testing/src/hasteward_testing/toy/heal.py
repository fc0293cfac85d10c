"""The steps that repair a member of the toy database."""

from __future__ import annotations

from dataclasses import dataclass

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import RunFailed
from hasteward.domain.plan import Reversal
from hasteward.domain.repair import CAPTURE, RELEASE, Act, Record, Target
from hasteward.domain.report import Health, Remediation
from hasteward.ports.context import DumpProof, DumpSink, EngineContext, HealRequest
from hasteward.ports.host import Place
from hasteward.ports.kubernetes import CONFIG_MAPS, Json
from hasteward.streams.proof import Algorithm
from hasteward_kit.processes.questions import capture
from hasteward_kit.processes.sections import SectionWriter
from hasteward_kit.repair.steps import Memo, StepHandler, StepHandlers
from hasteward_testing.toy.servers import END
from hasteward_testing.toy.triage import FENCES, GARBLED_REASON, collect, fences, judge, pod

#: file name and format of captured files
FILES, FILES_FORMAT = "toy.tar", "physical"


def tell(context: EngineContext, place: Place, *argv: str) -> str:
    """Run a program and return its output. Raises RunFailed if it fails."""
    answer = capture(context, place, argv)
    if answer.exit_status:
        raise RunFailed(f"{argv[0]} in {place}: {answer.stderr}")
    return answer.stdout.decode()


def acts(target: Target, source: str, *, keeps_old: bool) -> tuple[Act, ...]:
    """Return the steps that restart the target, or that rebuild it from the member `source`.

    With `keeps_old`, its old data is deleted only when all members are healthy.
    """
    name = target.member
    if target.remediation is Remediation.RESTART:
        return (Act("start", "toystart", name, f"start {name}", Reversal.READ_ONLY),)
    steps = [fence(name)]
    if target.capture:
        steps.append(Act("capture", CAPTURE, name, f"capture {name}", Reversal.READ_ONLY))
    wipe_args = {"kept": "old"} if keeps_old else {}
    steps += [
        Act("wipe", "toywipe", name, f"empty {name}", Reversal.FORWARD_ONLY, wipe_args),
        Act(
            "clone", "toyclone", name, f"build {name} from {source}", Reversal.FORWARD_ONLY, {"from": source}
        ),
        Act("unfence", RELEASE, name, f"unfence {name}", Reversal.READ_ONLY, {"of": "fence"}),
    ]
    if keeps_old:
        steps.append(Act("tidy", "tidy", name, f"tidy up on {name}", Reversal.FORWARD_ONLY))
    return tuple(steps)


def fence(name: str) -> Act:
    """Return the step that stops a member's server, so that its files can be read and changed."""
    return Act("fence", "fence", name, f"fence {name}", Reversal.REVERSIBLE)


def handlers(cluster: ClusterRef, order: HealRequest) -> StepHandlers:
    """Return the handler for each kind of repair step."""
    return {
        "fence": Fence(cluster),
        CAPTURE: Capture(cluster, order),
        "toywipe": ProgramStep(cluster),
        "toyclone": ProgramStep(cluster),
        "toystart": ProgramStep(cluster, fenced=False),
        "tidy": Tidy(cluster),
    }


@dataclass(frozen=True, slots=True)
class _Step(StepHandler):
    cluster: ClusterRef

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Fail the test: a read-only or forward-only step must never be undone."""
        raise AssertionError(f"{act.text} was taken back")


class Fence(_Step):
    """Adds a member to the ConfigMap of fences. Undo removes it only if this act has added it."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Record whether the fence will be ours, so that an undo never lifts somebody else's fence."""
        _, fenced = fences(context, self.cluster)
        return {"ours": "no" if act.member in fenced else "yes"}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Add the member to the ConfigMap of fences, unless it is fenced already."""
        body, names = fences(context, self.cluster)
        if act.member not in names:
            set_fences(context, self.cluster, body, names | {act.member})

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Lift the member's fence, unless somebody else had set it."""
        body, names = fences(context, self.cluster)
        if memo["ours"] == "yes" and act.member in names:
            set_fences(context, self.cluster, body, names - {act.member})


def set_fences(context: EngineContext, cluster: ClusterRef, body: Json, names: set[str]) -> None:
    """Store `names` as the fenced members. Fails if the ConfigMap has changed since it was read as `body`."""
    new = body | {"data": {"names": ",".join(sorted(names))}}
    context.kubernetes.replace(CONFIG_MAPS, cluster.namespace, FENCES, new)


@dataclass(frozen=True, slots=True)
class Capture(_Step):
    """Saves the files of a stopped member."""

    order: HealRequest

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Save the stopped member's files as a diverged snapshot, before a later step overwrites them."""

        def produce(sink: DumpSink) -> DumpProof:
            writer = SectionWriter(context, sink, Algorithm.SHA256)
            writer.stream("files", act.member, pod(self.cluster, act.member), ["toytar"], end_marker=END)
            catalog = {"doubt": GARBLED_REASON} if record.target.reason == GARBLED_REASON else {}
            return DumpProof(act.member, "1", writer.sections, catalog)

        self.order.captures.save(record.target.ordinal, FILES, FILES_FORMAT, produce)


@dataclass(frozen=True, slots=True)
class ProgramStep(_Step):
    """Runs the program named by the step's kind. One that changes files needs the server to be `fenced`."""

    fenced: bool = True

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Run the step's program in the member's pod. Running it twice does no harm."""
        if self.fenced:
            _, fenced_members = fences(context, self.cluster)
            if act.member not in fenced_members:
                raise RunFailed(f"{act.member} is not fenced")
        context.check_lease()
        tell(context, pod(self.cluster, act.member), act.kind, *act.args.values())


class Tidy(_Step):
    """Deletes the old data when all members are healthy."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> str | None:
        """Delete the member's old data. While any member is unhealthy, return the reason to postpone that."""
        report = judge(self.cluster, collect(context, self.cluster), ())
        for assessment in report.assessments:
            if assessment.health is not Health.HEALTHY:
                return f"{assessment.member} is not well"
        context.check_lease()
        tell(context, pod(self.cluster, act.member), "toydrop", "old")
        return None

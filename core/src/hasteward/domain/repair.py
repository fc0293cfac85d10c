"""What a repair is asked for, which members it treats, and the acts that do it. Values only.

A repair is a list of *acts*, each declared reversible or forward-only. An act is data (a kind and its
arguments, never a secret), so that another process can finish or undo it.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum

from hasteward.domain.plan import Plan, Reversal, Step
from hasteward.domain.report import Remediation

#: The kind of `Act` that undoes the earlier, reversible act whose `id` is in the argument ``of``.
RELEASE = "release"
#: The kind of `Act` that saves the member's data to the repository, and proves it.
CAPTURE = "capture"
#: Stops a member whose data would be overwritten if its server started again. It destroys nothing, but from
#: here on the treatment can only be finished, so this is the only forward-only act allowed before a capture.
HOLD = "hold"
#: The argument of an act with the JSON of a pod or a PVC that it creates; ``manifest NAME`` for several.
#: Each is tried before the first change of the repair.
MANIFEST = "manifest"
#: The argument of an act with the name of a pod that it deletes for its StatefulSet to recreate. The plan is
#: refused if that would not happen.
RECREATED = "recreated"


@dataclass(frozen=True, slots=True)
class RepairRequest:
    """What a user asks of a repair. Engines need it only in tests, for `repairs` and ``World.repair``.

    ``hasteward.app.front.RepairRequest`` is another class, with which a program runs a repair.

    `instance` is the ordinal of the member to overwrite; None means every member that needs a repair.
    `promote` is the ordinal of the member whose data stays; only one of the two can be given.

    `escrow` is False with ``--no-escrow``. `discard_branch` is the member whose own commits are discarded
    without a capture. `leave` names members that a repair of all members does not restart or overwrite.
    """

    instance: int | None = None
    force: bool = False
    escrow: bool = True
    discard_branch: int | None = None
    promote: int | None = None
    leave: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Target:
    """A member that has passed the gates.

    If `capture` is set, its own branch MUST be captured and proven after its server is proven stopped.
    `captures` are other members for which the same holds, because their data is overwritten once the target
    is promoted or starts the cluster. `gives_up` describes what will be lost afterwards.
    """

    member: str
    ordinal: int
    remediation: Remediation
    reason: str
    capture: bool = False
    gives_up: str = ""
    captures: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Act:
    """One act, in the order of execution. `id` is unique within its treatment; `args` must not hold a secret.

    `kind` selects its `StepHandler`, and `text` is its line in the plan.
    """

    id: str
    kind: str
    member: str
    text: str
    reversal: Reversal
    args: Mapping[str, str] = field(default_factory=dict)

    @property
    def release_text(self) -> str:
        """The line for lifting this act at the end of a repair: its argument ``release``, if it has one."""
        return self.args.get("release") or f"take back: {self.text}"


@dataclass(frozen=True, slots=True)
class Treatment:
    """Everything that is done to one member.

    `preconditions` are facts by name (a pod's UID, a timeline, a position) at the time of the plan. An act
    that destroys data reads them again and stops if one has changed.
    """

    target: Target
    acts: tuple[Act, ...]
    preconditions: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class RepairPlan:
    """The plan of a repair.

    `waits` describes the members that recover by themselves. `gives_up` describes what is lost besides the
    data of the targets; if it is not empty, the run needs ``--yes``.

    `harmless` applies to a plan that stops members to read their data. It means that no member is serving
    clients anyway, so `repair` runs the plan without ``--deep=stop``.
    """

    treatments: tuple[Treatment, ...]
    waits: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    gives_up: tuple[str, ...] = ()
    harmless: bool = False


class ActState(StrEnum):
    """How far an act has come. A dead run leaves at most one act in the state `DOING`."""

    PENDING = "pending"
    DOING = "doing"
    DONE = "done"
    #: not possible yet; repeated after the other treatments of the run
    POSTPONED = "postponed"
    #: undone by a later act of kind `RELEASE`, as part of the repair
    RELEASED = "released"
    #: also a forward-only act of a treatment that was given up
    UNDONE = "undone"


@dataclass(frozen=True, slots=True)
class Entry:
    """An act in the journal. `memo` is what the act recorded before it began, for undo."""

    act: Act
    state: ActState = ActState.PENDING
    memo: Mapping[str, str] = field(default_factory=dict)

    @property
    def begun(self) -> bool:
        """Whether the act may have changed something."""
        return self.state in {ActState.DOING, ActState.DONE}

    @property
    def over(self) -> bool:
        """Whether the treatment can move past this act. A postponed act is repeated at the end of the run."""
        return self.state in {ActState.DONE, ActState.RELEASED, ActState.POSTPONED}


@dataclass(frozen=True, slots=True)
class Record:
    """A treatment as the journal stores it. `job` groups the snapshots of the run that began it."""

    run: str
    job: str
    target: Target
    preconditions: Mapping[str, str]
    entries: tuple[Entry, ...]

    @property
    def point_of_no_return(self) -> Entry | None:
        """The first forward-only act that may have begun. From then on the treatment can only be finished."""
        for entry in self.entries:
            if entry.begun and entry.act.reversal is Reversal.FORWARD_ONLY:
                return entry
        return None

    @property
    def begun(self) -> bool:
        """Whether the treatment may have changed something."""
        return any(entry.begun for entry in self.entries)

    @property
    def over(self) -> bool:
        """Whether every act is finished or postponed."""
        return all(entry.over for entry in self.entries)

    @property
    def postponed(self) -> tuple[Entry, ...]:
        """The acts that still have to be repeated."""
        return tuple(entry for entry in self.entries if entry.state is ActState.POSTPONED)

    @property
    def forward(self) -> bool:
        """Whether a later run must finish this treatment, instead of undoing it and planning again.

        It must if an irreversible act has begun, or if all acts are over. The latter does not hold for a
        treatment without remediation: that only stopped a member to read its data, and has to be undone.
        """
        finished = self.over and self.target.remediation is not Remediation.NONE
        return finished or self.point_of_no_return is not None

    @property
    def backward(self) -> bool:
        """Whether a later run must undo this treatment: it has begun, and is not to be finished."""
        return self.begun and not self.forward

    def given_up(self) -> Record:
        """Return a copy that can be undone even past its point of no return, for an abandoned treatment.

        Started acts that are not reversible are marked as undone, so that the undo skips them.
        """
        entries = []
        for entry in self.entries:
            if entry.act.reversal is Reversal.REVERSIBLE or entry.state is ActState.PENDING:
                entries.append(entry)
            else:
                entries.append(replace(entry, state=ActState.UNDONE))
        return replace(self, entries=tuple(entries))


def describe_repair(
    title: str, repair: RepairPlan, *, before: tuple[Step, ...] = (), after: tuple[Step, ...] = ()
) -> Plan:
    """Describe a repair as the `Plan` that the user reads and confirms.

    `before` are the steps of the escrow backup, and `after` the steps that an earlier run postponed.
    """
    steps = list(before)
    for treatment in repair.treatments:
        steps += [Step(act.text, act.reversal) for act in treatment.acts]
    targets = [treatment.target for treatment in repair.treatments]
    losses = [target.gives_up for target in targets if target.gives_up]
    reasons = [f"{target.member}: {target.remediation}, because {target.reason}" for target in targets]
    remediations = [f"{target.member}: {target.remediation}" for target in targets]
    return Plan(
        title=title,
        steps=(*steps, *after),
        gives_up=(*losses, *repair.gives_up),
        notes=(*reasons, *repair.waits, *repair.notes),
        about=(title, *remediations),
    )

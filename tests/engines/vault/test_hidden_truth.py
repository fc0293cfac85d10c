"""Model test of Raft clusters: no plan loses an acknowledged entry.

The model knows which servers are alive and connected, which one leads, which only believe they do, and which
were removed and may hold unique entries. The engine sees only the evidence, some of it unread.
"""

from __future__ import annotations

import random
import re
from dataclasses import dataclass, replace

import pytest
import sweeps
from hypothesis import given, settings
from hypothesis import strategies as st

from hasteward.cli.render.hints import hint_lines
from hasteward.domain.errors import Refused
from hasteward.domain.plan import Reversal
from hasteward.domain.reading import Absent, Known, Reading, Unread
from hasteward.domain.repair import RECREATED, RepairPlan, RepairRequest, Treatment
from hasteward.domain.report import Authority, Remediation
from hasteward.pipelines.repair.decision import RepairDecision
from hasteward.pipelines.repair.gates import decide
from hasteward_kubernetes.domain.recreation import NotRecreated
from hasteward_vault.analyse.analysis import analyse
from hasteward_vault.analyse.leadership import leads, status_of
from hasteward_vault.diagnose.report import report
from hasteward_vault.evidence import (
    AutopilotPeer,
    Evidence,
    Illegible,
    MemberEvidence,
    NeedsHelper,
    Peer,
    PodFacts,
    Raft,
    RaftLog,
    SetFacts,
    Status,
    Volume,
)
from hasteward_vault.plan import StepKind, repair_plan

from tests.engines.vault.support.vault_kit import CLUSTER

#: files that give no position, cannot be read, or were deleted under their server; a full volume
HARMS = ("illegible", "unreadable", "deleted", "full")


@dataclass(frozen=True)
class Node:
    """The truth about one server."""

    name: str
    alive: bool
    side: int
    sealed: bool
    #: a voter, as opposed to a removed server that may hold entries of its own
    voter: bool
    #: believes that it leads although it lost its majority
    deluded: bool
    readable: bool
    applied: int
    #: whether it still has its data; otherwise it runs empty or has no claim
    data: bool = True
    #: the term of the last entry of its log
    term: int = 3
    #: the other servers that a removed server still lists as peers
    remembers: frozenset[str] = frozenset()
    #: what else is wrong with a volume that has data: one of `HARMS`
    harm: str = ""


@dataclass(frozen=True)
class Truth:
    """The truth about a cluster. `dead` are voters whose pods are gone for good."""

    nodes: tuple[Node, ...]
    dead: tuple[str, ...]
    #: live, reachable peers outside the StatefulSet
    outside: tuple[str, ...]
    autopilot: bool
    #: whether the StatefulSet has a volumeClaimTemplate
    claims: bool = True
    #: whether the StatefulSet creates its pods in order
    ordered: bool = False
    #: whether a sealed server that is no voter says that it was removed, as Vault does
    reports_removal: bool = False

    @property
    def voters(self) -> list[str]:
        return [node.name for node in self.nodes if node.voter] + [*self.dead, *self.outside]

    def works(self, node: Node) -> bool:
        return node.voter and node.alive and not node.sealed and node.data

    def awaited(self, node: Node) -> str:
        """The first pod that is not ready and keeps this one from being recreated."""
        before = self.nodes[: self.nodes.index(node)] if self.ordered else ()
        return next((other.name for other in before if not other.alive or other.sealed or not other.data), "")

    def side(self, side: int) -> list[Node]:
        return [node for node in self.nodes if self.works(node) and node.side == side]

    @property
    def leader(self) -> Node | None:
        """The true leader: a server on the side with a majority of voters. Outside peers are on side 0."""
        for side in (0, 1):
            there = self.side(side)
            count = len(there) + (len(self.outside) if side == 0 else 0)
            if there and count >= len(self.voters) // 2 + 1:
                return max(there, key=lambda node: (node.applied, node.name))
        return None


class Dice:
    """Splits one large Hypothesis draw into many small ones, because many separate draws are slow."""

    def __init__(self, number: int) -> None:
        self._left = number

    def below(self, limit: int) -> int:
        """A number from 0 to `limit` - 1; 0 once the entropy is used up."""
        self._left, found = divmod(self._left, limit)
        return found


def truth_of(number: int) -> Truth:
    """Derive a cluster of three or five from one number."""
    dice = Dice(number)
    count = 3 + 2 * dice.below(2)
    lost = (0, 0, 4, 8)[dice.below(4)]  # each server's chance of data loss, in tenths
    names = [f"bao-{place}" for place in range(count)]
    nodes = tuple(
        Node(
            name=name,
            alive=dice.below(4) > 0,
            side=int(dice.below(4) == 3),
            sealed=dice.below(5) == 1,
            voter=dice.below(5) != 1,
            deluded=dice.below(4) == 1,
            readable=dice.below(5) != 1,
            applied=40 + dice.below(21),
            data=dice.below(10) >= lost,
            term=2 + dice.below(3),
            remembers=frozenset(other for other in names if dice.below(2)),
        )
        for name in names
    )
    dead = ("bao-8",) if dice.below(3) == 1 else ()
    outside = ("elsewhere",) if dice.below(5) == 1 else ()
    autopilot = dice.below(5) != 1
    nodes = tuple(_harmed(node, dice.below(16)) for node in nodes)
    return Truth(
        nodes,
        dead,
        outside,
        autopilot,
        claims=dice.below(10) != 1,
        ordered=dice.below(3) == 1,
        reports_removal=dice.below(2) == 1,
    )


def _harmed(node: Node, roll: int) -> Node:
    if not node.data or not 0 < roll <= len(HARMS):
        return node
    harm = HARMS[roll - 1]
    return replace(
        node, harm=harm, sealed=node.sealed or harm == "illegible", alive=node.alive or harm == "deleted"
    )


# Draw bytes, which are uniform; with a large integer Hypothesis mostly varies the low digits.
truths = st.binary(min_size=24, max_size=24).map(lambda drawn: truth_of(int.from_bytes(drawn)))


def status(truth: Truth, node: Node) -> Status:
    leader = truth.leader
    follows = leader.name if leader is not None and leader.side == node.side and node.voter else ""
    deluded = node.deluded and (leader is None or leader.side != node.side) and node.alive
    active = node.data and (node is leader or deluded)
    if active:
        follows = node.name
    return Status(
        initialized=node.data,
        sealed=node.sealed or not node.data,
        version="2",
        storage="raft",
        seal="shamir",
        shares=1,
        threshold=1,
        cluster_id="" if node.sealed or not node.data else "c",
        active=active and not node.sealed,
        active_since="t" if active else "",
        leader_cluster_address=follows,
        committed=None if node.sealed or not node.data else node.applied,
        applied=None if node.sealed or not node.data else node.applied,
        removed=truth.reports_removal and node.data and node.sealed and not node.voter,
    )


def raft(truth: Truth, node: Node) -> Raft:
    """The leader's view is accurate; a stale leader still reports a healthy cluster."""
    leads = node is truth.leader
    peers = tuple(
        Peer(name, f"{name}.x:8201", voter=True, leader=leads and name == node.name) for name in truth.voters
    )
    near = {other.name for other in truth.nodes if truth.works(other) and other.side == node.side}
    near |= set(truth.outside) if node.side == 0 else set()
    watched = tuple(
        AutopilotPeer(
            name,
            healthy=name in near or not leads,
            alive=True,
            contact=0.1 if name in near or not leads else 900.0,
            term=3,
            index=50,
            version="2",
        )
        for name in truth.voters
    )
    return Raft(peers, Known(watched, "a") if truth.autopilot else Unread("403"), Unread("403"))


def evidence(truth: Truth, *, deep: bool = True) -> Evidence:
    """What a triage sees. A server that is not alive keeps crashing."""
    members = []
    for number, node in enumerate(truth.nodes):
        restarts = 0 if node.alive else 4
        pod = PodFacts(
            "Running",
            terminating=False,
            running=node.alive,
            reason="",
            restarts=restarts,
            address="",
            uid="u",
        )
        unread = Unread("no answer")
        member = MemberEvidence(
            node.name, number, Known(pod, "api"), unread, unread, Absent("it does not claim to lead")
        )
        if awaited := truth.awaited(node):
            member = replace(member, not_recreated=NotRecreated(f"{awaited} is not ready", awaited))
        if node.readable and (node.alive or deep):
            member = replace(member, volume=Known(Volume(100, 0 if node.harm == "full" else 90), "df"))
        if node.alive and node.readable:
            said = status(truth, node)
            deleted = ("vault.db",) if node.harm == "deleted" else ()
            member = replace(member, status=Known(said, "exec"), deleted=deleted)
            if said.active:
                member = replace(member, raft=Known(raft(truth, node), "exec"))
        members.append(member)
    has_leader = any(leads(member) for member in members)
    for place, (node, member) in enumerate(zip(truth.nodes, members, strict=True)):
        said = status_of(member)
        if not has_leader or said is None or said.sealed:
            members[place] = replace(member, log=_files(truth, node, deep=deep))
        if not has_leader and not node.alive:
            claim = Known("pv", "api") if node.data else Absent("there is no claim")
            members[place] = replace(members[place], claim=claim if node.readable else Unread("403"))
    facts = SetFacts("bao", len(truth.nodes), {}, "openbao", "/data", "data" if truth.claims else "")
    return Evidence(facts, Known(len(members), "api"), tuple(members))


def _files(truth: Truth, node: Node, *, deep: bool) -> Reading[RaftLog]:
    if not node.alive and not deep:
        return NeedsHelper("not deep")
    if not node.readable or node.harm in {"unreadable", "deleted"}:
        return Unread("failed")
    if not node.data:
        return Absent("no Raft data")
    if node.harm == "illegible":
        return Illegible("truncated")
    names = truth.voters if node.voter else sorted({node.name, *node.remembers})
    peers = tuple(Peer(name, f"{name}.x:8201", voter=True, leader=False) for name in names)
    return Known(RaftLog(peers, node.term, node.applied), "exec")


def planned(shown: Evidence, request: RepairRequest) -> RepairPlan:
    """What the pipeline would do; nothing when a gate or the engine refuses."""
    found = report(CLUSTER, shown)
    decision = decide(found, request)
    if not isinstance(decision, RepairDecision):
        return RepairPlan(())
    try:
        return repair_plan(CLUSTER, shown, analyse(shown), decision.targets)
    except Refused:
        return RepairPlan(())


requests = st.builds(
    RepairRequest,
    instance=st.none() | st.integers(0, 8),
    force=st.booleans(),
    escrow=st.booleans(),
)


def check(truth: Truth, request: RepairRequest) -> RepairPlan:
    """Plan a repair, assert that it loses nothing, and return the plan."""
    shown = evidence(truth)
    plan = planned(shown, request)
    leader = truth.leader
    if analyse(shown).authority is Authority.PROVABLE:
        assert leader is not None
        assert analyse(shown).leader == leader.name, "nobody else is ever taken for the leader"
    if not plan.treatments:
        return plan
    if [treatment.target.remediation for treatment in plan.treatments] == [Remediation.BOOTSTRAP]:
        check_survivor(truth, request, plan.treatments[0])
        return plan
    assert leader is not None, "without a leader nothing is treated, force or not"
    voters = set(truth.voters)
    working = {node.name for node in truth.side(leader.side)}
    working |= set(truth.outside) if leader.side == 0 else set()
    for treatment in plan.treatments:
        name = treatment.target.member
        kinds = [act.kind for act in treatment.acts]
        assert name != leader.name, "who holds everything is never overwritten nor stopped"
        for act in treatment.acts:
            if act.kind == StepKind.REMOVE_PEER:
                removed = act.args["peer"]
                assert removed not in truth.outside, "who is heard of is never taken out as dead"
                voters.discard(removed)
                working.discard(removed)
        deletions = [act for act in treatment.acts if act.kind in {StepKind.RESTART, StepKind.WIPE}]
        assert all(act.args[RECREATED] == name for act in deletions), "core checks that the pod comes back"
        if StepKind.RESTART in kinds:
            assert name not in working, "who follows is not stopped"
        if StepKind.WIPE in kinds:
            check_wipe(next(node for node in truth.nodes if node.name == name), request, kinds)
        assert len(voters & working) >= len(voters) // 2 + 1, "a majority is left after every step"
    return plan


def check_wipe(node: Node, request: RepairRequest, kinds: list[str]) -> None:
    """Data of its own, and files that give no position, are captured before they are lost."""
    is_captured = StepKind.CAPTURE in kinds[: kinds.index(StepKind.WIPE)]
    if (node.data and not node.voter) or node.harm == "illegible":
        assert is_captured, "captured before it is lost"
        assert request.escrow
    assert not (is_captured and node.harm == "deleted"), "a capture would lack what the server holds"
    assert request.instance is not None or node.harm not in {"illegible", "deleted"}, "a person decides"


def check_survivor(truth: Truth, request: RepairRequest, treatment: Treatment) -> None:
    """A survivor is chosen only by name with --force, after all data is captured, and if none has more."""
    assert truth.leader is None, "never beside somebody who leads"
    assert (request.instance, request.force, request.escrow) == (treatment.target.ordinal, True, True)
    survivor = next(node for node in truth.nodes if node.name == treatment.target.member)
    if survivor.voter:  # a removed server cannot know the later peers
        assert not truth.outside + truth.dead, "a peer that is no member may hold what nobody else does"
    kinds = [act.kind for act in treatment.acts]
    first_loss = next(
        place for place, act in enumerate(treatment.acts) if act.reversal is Reversal.FORWARD_ONLY
    )
    captured = {act.member for act in treatment.acts[:first_loss] if act.kind == StepKind.CAPTURE}
    holders = {node.name: (node.term, node.applied) for node in truth.nodes if node.data}
    assert captured == set(holders), "whoever holds anything is captured before the way back ends"
    usable = [node for node in truth.nodes if node.data and node.harm != "illegible"]
    assert survivor in usable
    assert not status(truth, survivor).removed, "it could never be unsealed"
    assert all(node.harm not in {"unreadable", "deleted"} for node in usable), "a failed read is a hard stop"
    assert holders[survivor.name] == max(holders[node.name] for node in usable), "nobody usable holds more"
    assert kinds.count(StepKind.ALONE) == 1
    if survivor.voter:
        votes = sum(node.voter for node in usable)
        assert votes < len(truth.voters) // 2 + 1, "a majority that is left elects a leader itself"


@settings(max_examples=2000, deadline=None)
@given(truths, requests)
def test_no_plan_loses_an_acknowledged_entry(truth: Truth, request: RepairRequest) -> None:
    check(truth, request)


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_no_plan_of_very_many_loses_an_acknowledged_entry() -> None:
    """Drawn without Hypothesis, whose bookkeeping would dominate at this count."""
    rolls = sweeps.dice()
    count, done = sweeps.size(10_000, 100_000), 0
    for _ in range(count):
        number = rolls.getrandbits(192)
        request = RepairRequest(
            instance=rolls.choice((None, *range(9))), force=rolls.random() < 0.5, escrow=rolls.random() < 0.5
        )
        try:
            done += bool(check(truth_of(number), request).treatments)
        except AssertionError as error:
            raise AssertionError(f"truth_of({number}), {request}: {error}") from error
    assert done > count // 100, "what plans nothing loses nothing"


@settings(max_examples=500, deadline=None)
@given(truths, requests, st.integers(0, 4))
def test_hiding_a_member_never_widens_a_plan(truth: Truth, request: RepairRequest, hidden: int) -> None:
    """A member that is repaired with less evidence is also repaired with more.

    Except with --no-escrow: there a visible stray member whose data would be lost stops the whole run.
    """
    less = replace(
        truth,
        nodes=tuple(
            replace(node, readable=node.readable and number != hidden)
            for number, node in enumerate(truth.nodes)
        ),
    )
    bold = {t.target.member for t in planned(evidence(less), request).treatments}
    full = {t.target.member for t in planned(evidence(truth), request).treatments}
    if request.escrow and not request.force:
        assert bold <= full
    check(less, request)


def advised_repairs(truth: Truth, *, deep: bool) -> list[RepairRequest]:
    """The repairs that a triage prints. Each that can lose data must stand below a hint that says so."""
    requests = []
    for finding in report(CLUSTER, evidence(truth, deep=deep)).diagnoses:
        hint = ""
        for label, text in hint_lines(finding.remedy):
            if label == "hint":
                hint = text
                assert "hasteward " not in text, "a command has a line of its own"
                continue
            assert "--yes" not in text
            assert not text.startswith("hasteward triage") or not deep, "it would only say the same again"
            if text.startswith("hasteward repair"):
                flags = {flag: int(value) for flag, value in re.findall(r"(-i|--discard-branch) (\d+)", text)}
                request = RepairRequest(
                    flags.get("-i"), force="--force" in text, discard_branch=flags.get("--discard-branch")
                )
                treatments = planned(evidence(truth), request).treatments
                assert treatments, f"it is refused, or does nothing: {text}"
                assert "gives up" in hint or not any(one.target.gives_up for one in treatments), text
                deleted = {act.args.get(RECREATED) for treatment in treatments for act in treatment.acts}
                assert not any(truth.awaited(node) for node in truth.nodes if node.name in deleted), text
                requests.append(request)
    return requests


@pytest.mark.parametrize(
    "count", [400, pytest.param(20_000, marks=[pytest.mark.long, pytest.mark.timeout(1800)])]
)
def test_triage_prints_only_repairs_that_are_accepted(count: int) -> None:
    rolls = random.Random(7)  # noqa: S311  not for security
    kinds = set()
    for _ in range(count):
        number = rolls.getrandbits(192)
        for deep in (False, True):
            try:
                requests = advised_repairs(truth_of(number), deep=deep)
            except AssertionError as error:
                raise AssertionError(f"truth_of({number}), {deep=}: {error}") from error
            kinds |= {(request.force, request.discard_branch is not None) for request in requests}
    assert kinds == {(False, False), (True, False), (True, True)}


def test_every_unhealthy_cluster_has_advice() -> None:
    rolls = random.Random(7)  # noqa: S311  not for security
    for _ in range(1000):
        number = rolls.getrandbits(192)
        found = report(CLUSTER, evidence(truth_of(number)))
        assert found.healthy or any(finding.remedy for finding in found.diagnoses), number


def test_the_model_does_plan_something() -> None:
    """Guards against vacuous tests: the model must produce plans."""
    whole = Truth(
        tuple(
            Node(
                f"bao-{n}",
                alive=True,
                side=0,
                sealed=False,
                voter=n < 2,
                deluded=False,
                readable=True,
                applied=50,
            )
            for n in range(3)
        ),
        ("bao-8",),
        ("elsewhere",),
        autopilot=True,
    )
    plan = planned(evidence(whole), RepairRequest())

    assert [treatment.target.member for treatment in plan.treatments] == ["bao-8", "bao-2"]


def test_the_model_does_begin_clusters_anew() -> None:
    """Guards against vacuous tests: random clusters must reach a forced recovery often enough."""
    rolls = random.Random(7)  # noqa: S311  not for security
    begun = 0
    for _ in range(2000):
        truth = truth_of(rolls.getrandbits(192))
        request = RepairRequest(rolls.randrange(3), force=True)
        check(truth, request)
        begun += any(
            treatment.target.remediation is Remediation.BOOTSTRAP
            for treatment in planned(evidence(truth), request).treatments
        )
    assert begun > 10

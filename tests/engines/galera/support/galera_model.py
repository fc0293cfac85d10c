# ruff: noqa: C901, PLR0912  a model of what happens to a cluster is a list of what can happen
"""A model of Galera cluster histories that knows what every member really holds.

Events: writes, crashes, clean stops, partitions, power failures, forcing a minority to Primary, bootstrapping
the wrong member, rejoining by IST or SST, and aborted transfers. Every transaction has a unique number;
(UUID, seqno), views and files are derived as Galera would derive them.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from random import Random

from hypothesis import strategies as st

from hasteward.domain.reading import Absent, Known, Reading, Unread
from hasteward.domain.repair import RepairRequest
from hasteward_galera.evidence import (
    ClaimFacts,
    ClusterFacts,
    Condition,
    Evidence,
    FileFacts,
    Grastate,
    LastStop,
    MemberEvidence,
    NeedsHelperPod,
    PodFacts,
    Position,
    Recovered,
    ServerFacts,
    SetFacts,
    View,
    Volume,
)
from hasteward_galera.resources import ZERO

_GIB = 1 << 30


@dataclass
class Node:
    """The truth about one member. `data` is everything it holds, in order: transactions, and view changes."""

    name: str
    uuid: str = "u0"
    data: list[int] = field(default_factory=list)
    up: bool = False
    #: the component it is in; -1 if it is non-Primary
    component: int = -1
    #: the ID of its current process, and the processes of its last Primary component
    process: str = ""
    view: frozenset[str] = frozenset()
    #: whether it stopped cleanly; otherwise grastate.dat has seqno -1
    clean: bool = False
    safe: bool = False
    zero: bool = False
    garbage: bool = False
    wiped: bool = False
    #: no server can open its files, although their content may still be recoverable
    damaged: bool = False
    #: the state of its volume: "gut" (a table's files are deleted), "strip" (only Galera's own files are
    #: left), "deny" (not readable) or "fill" (full)
    volume: str = ""
    #: high enough that a member that is down counts as crash-looping
    restarts: int = 5

    @property
    def seqno(self) -> int:
        return len(self.data)


@dataclass
class World:
    """A cluster and everything that happened to it."""

    nodes: list[Node]
    #: negative numbers are view changes, whose loss does not matter
    number: int = 0
    starts: int = 0
    components: int = 0

    @classmethod
    def of(cls, count: int) -> World:
        world = cls([Node(f"db-{n}") for n in range(count)])
        world.bootstrap(world.nodes[0])
        for one in world.nodes[1:]:
            world.join(one)
        return world

    def acknowledged(self, node: Node) -> set[int]:
        if node.garbage or node.volume == "strip":
            return set()
        commits = [number for number in node.data if number > 0]
        return set(commits[1:] if node.volume == "gut" else commits)

    def members(self, component: int) -> list[Node]:
        return [one for one in self.nodes if one.up and component >= 0 and one.component == component]

    def fresh(self) -> int:
        self.number += 1
        return self.number

    def start(self, node: Node) -> None:
        self.starts += 1
        node.up, node.process, node.component = True, f"{node.name}/{self.starts}", -1
        node.clean = node.safe = False

    def change(self, members: Sequence[Node]) -> None:
        """Install a new view, which consumes a seqno and is recorded by all its members."""
        mark = -self.fresh()
        view = frozenset(one.process for one in members)
        for one in members:
            one.data.append(mark)
            one.view = view

    def bootstrap(self, node: Node) -> None:
        """Bootstrap a cluster from this member, whatever it holds."""
        if node.damaged:
            return
        if not node.up:
            self.start(node)
        if node.garbage or node.wiped or node.zero:
            node.uuid, node.data = f"u{self.fresh()}", []
            node.garbage = node.wiped = node.zero = False
        self.components += 1
        node.component = self.components
        self.change([node])

    def join(self, node: Node) -> None:
        """Rejoin a component: by IST if that continues its data, otherwise by SST."""
        found = [one for one in self.nodes if one.up and one.component >= 0]
        if not found or node.component >= 0:
            return
        donor = found[0]
        ahead = node.uuid == donor.uuid and node.seqno > donor.seqno and not node.garbage and not node.wiped
        if ahead and not node.zero:
            return  # it refuses to join, because its state is ahead of the group's
        continues = node.data == donor.data[: len(node.data)] and node.uuid == donor.uuid
        if not node.up or not continues:
            # An SST restarts the server. (Galera does not detect divergence under one UUID: it may admit such
            # a member by IST, after which no seqno shows the difference.)
            self.start(node)
        node.uuid, node.data = donor.uuid, list(donor.data)
        node.garbage = node.wiped = node.zero = node.damaged = False
        node.component = donor.component
        self.change(self.members(donor.component))

    def leave(self, node: Node, *, clean: bool) -> None:
        was = self.members(node.component)
        alone = len(was) == 1 and node.component >= 0
        node.up, node.clean = False, clean and not (node.garbage or node.zero)
        node.safe = node.clean and alone
        rest = [one for one in was if one is not node]
        if not rest:
            node.component = -1
            return
        node.component = -1
        # A clean stop shrinks the quorum; after a crash the rest must be a majority.
        if clean or 2 * len(rest) > len(was):
            self.change(rest)
        else:
            for one in rest:
                one.component = -1

    def cut(self, node: Node) -> None:
        """A partition: the larger side goes on, the smaller is no longer Primary."""
        was = self.members(node.component)
        rest = [one for one in was if one is not node]
        if not rest:
            return
        node.component = -1
        if 2 * len(rest) > len(was):
            self.change(rest)
        else:
            for one in rest:
                one.component = -1

    def power(self, spared: int, lost: int) -> None:
        """A power failure: all go down, and all but one lose their unflushed data.

        The cluster is then bootstrapped from a member that lost data, and another joins it.
        """
        for number, node in enumerate(self.nodes):
            if not node.up:
                continue
            node.up, node.component = False, -1
            if number != spared % len(self.nodes):
                node.data = node.data[: max(1, len(node.data) - lost)]
        rest = [node for number, node in enumerate(self.nodes) if number != spared % len(self.nodes)]
        self.bootstrap(rest[0])
        self.join(rest[1])

    def play(self, event: tuple[str, int, int]) -> None:
        kind, which, amount = event
        node = self.nodes[which % len(self.nodes)]
        if kind == "write" and node.up and node.component >= 0:
            for _ in range(amount):
                number = self.fresh()
                for one in self.members(node.component):
                    one.data.append(number)
        elif kind == "crash" and node.up:
            self.leave(node, clean=False)
        elif kind == "stop" and node.up:
            self.leave(node, clean=True)
        elif kind == "cut" and node.component >= 0:
            self.cut(node)
        elif kind == "force" and node.component < 0:
            self.bootstrap(node)
        elif kind == "join":
            self.join(node)
        elif kind == "damage" and not node.up and not node.wiped:
            node.damaged = True
        elif kind == "wait" and not node.up and not node.damaged:
            # It starts and finds no peer: the clean-stop marker is lost, and its view is kept.
            self.start(node)
            if amount > 1:
                self.leave(node, clean=False)
        elif kind == "abort" and not node.up:
            # An aborted SST: its data is gone, and grastate.dat shows that.
            node.garbage, node.zero, node.clean, node.data = True, True, False, []
            node.view = frozenset()
        elif kind == "wipe" and not node.up:
            node.wiped, node.data, node.clean, node.view = True, [], False, frozenset()
            node.damaged = False
        elif kind in {"gut", "strip", "deny", "fill"} and not (node.up or node.wiped or node.garbage):
            node.volume = kind
        elif kind == "edit" and not node.up and not node.garbage:
            node.zero, node.clean = True, False  # grastate.dat is reset; InnoDB still has the position
        elif kind == "flag" and not node.up:
            node.safe = True
        elif kind == "patient":
            node.restarts = 0
        elif kind == "down":
            for one in [node, *self.nodes]:  # everybody, one after the other
                if one.up:
                    self.leave(one, clean=amount > 2)
        elif kind == "power":
            self.power(which, amount)


def uuid(node: Node) -> str:
    return f"{node.uuid}-0000-0000-0000-000000000000"


@dataclass(frozen=True)
class Sight:
    """Which evidence about one member is visible. `names` is whether views include member names."""

    server: bool = True
    files: bool = True
    recovered: bool = True
    view: bool = True


def view_of(node: Node) -> View | None:
    if not node.view:
        return None
    return View(uuid(node), node.view, frozenset(one.partition("/")[0] for one in node.view))


def member(world: World, node: Node, sight: Sight) -> MemberEvidence:
    pod = PodFacts(
        phase="Running",
        terminating=False,
        running=node.up,
        ready=node.up,
        reason="",
        restarts=node.restarts,
        uid="p",
        node="n",
    )
    server: Reading[ServerFacts] = Unread("no answer")
    files: Reading[FileFacts] = Unread("hidden")
    recovered: Reading[Recovered] = Unread("hidden")
    if node.up and sight.server:
        server = Known(facts(world, node, sight), "exec")
    elif not node.up and sight.files:
        files, recovered = files_of(node, sight)
    return MemberEvidence(
        name=node.name,
        ordinal=int(node.name[3:]),
        pod=Known(pod, "api"),
        claim=Known(ClaimFacts("Bound", "c", requested="1Gi", capacity="1Gi", grows=True), "api"),
        server=server,
        files=files,
        recovered=recovered,
        volume=Known(Volume(_GIB, 0 if node.volume == "fill" else _GIB // 2), "df"),
    )


def files_of(node: Node, sight: Sight) -> tuple[Reading[FileFacts], Reading[Recovered]]:
    if node.wiped:
        return Absent("empty"), Absent("empty")
    at = Position(uuid(node), node.seqno)
    # gvwstate.dat survives a crash in a component, and is removed by a clean stop.
    kept = view_of(node) if not node.clean and not node.garbage else None
    saved = Grastate(
        ZERO if node.zero else uuid(node),
        node.seqno if node.clean else -1,
        node.safe,
        at if node.clean else None,
    )
    files = Known(
        FileFacts(saved, kept if not node.zero else None, transfer=node.garbage, schemas=("shop",)), "files"
    )
    if not sight.recovered:
        return files, Unread("it failed")
    if node.volume == "deny":
        return files, Unread("cp: cannot open '/data/ibdata1': Permission denied")
    if node.volume == "strip":
        return Known(replace(files.value, schemas=()), "files"), Known(Recovered(None, None), "wsrep-recover")
    if node.damaged:
        return files, Absent("wsrep-recover printed no position")
    missing = frozenset({"shop/item"} if node.volume == "gut" else ())
    found = Recovered(None if node.garbage else at, view_of(node) if sight.view else None, missing)
    if not sight.view:
        return files, Unread("its view could not be read")
    return files, Known(found, "wsrep-recover")


def facts(world: World, node: Node, sight: Sight) -> ServerFacts:
    primary = node.component >= 0
    known = not (node.garbage or node.wiped or node.zero) or primary
    return ServerFacts(
        version="11",
        uuid=uuid(node) if known else ZERO,
        seqno=node.seqno if known else -1,
        primary=primary,
        state="Synced" if primary else "Initialized",
        ready=primary,
        connected=True,
        size=len(world.members(node.component)),
        node=node.process,
        position=Position(uuid(node), node.seqno) if known else None,
        view=view_of(node) if sight.view else None,
    )


def shown(world: World, sights: Sequence[Sight]) -> Evidence:
    cluster = ClusterFacts(
        replicas=len(world.nodes),
        image="i",
        suspended=False,
        primary="db-0",
        conditions={},
        recovery_enabled=True,
        forced_pod="",
        shared_volume=False,
        secret=("s", "k"),
    )
    members = tuple(member(world, one, sight) for one, sight in zip(world.nodes, sights, strict=False))
    found = SetFacts(len(world.nodes), 0, deletes_claims=False)
    return Evidence(cluster, Known(found, "api"), Known(3, "api"), members)


def unread(world: World, evidence: Evidence) -> Evidence:
    """Return what a triage without --deep sees: the logs of the stopped members, but not their files."""
    members = []
    for node, seen in zip(world.nodes, evidence.members, strict=True):
        # A server that may not open its files does not get to see their damage.
        logs_damage = node.damaged and node.volume != "deny"
        unread = NeedsHelperPod("--deep reads them through a helper pod")
        by_log = replace(seen, files=unread, recovered=unread, logs_damage=logs_damage)
        members.append(seen if node.up else by_log)
    return replace(evidence, members=tuple(members))


def restarted(world: World) -> Evidence:
    """All were down, and their servers wait for a Primary component: only their logs and views are seen."""
    members = []
    for node in world.nodes:
        history = ZERO if node.zero or node.wiped else uuid(node)
        stop = LastStop(history, None, safe=node.safe or node.wiped)
        if node.clean:
            stop = replace(stop, position=Position(history, node.seqno), view=view_of(node))
        members.append(replace(member(world, node, Sight(files=False)), last_stop=stop))
    evidence = shown(world, SEEN)
    latched = replace(evidence.cluster, conditions={"GaleraReady": Condition("False", "", "")})
    return replace(evidence, cluster=latched, members=tuple(members))


KINDS = [
    *("write",) * 5,
    *("crash", "stop", "cut", "force", "join") * 2,
    *("wait", "abort", "wipe", "edit", "flag", "patient", "power", "power", "down", "down"),
    *("damage",) * 3,
]
SIZES = [3, 3, 3, 5]
EVENTS = st.tuples(st.sampled_from(KINDS), st.integers(0, 4), st.integers(1, 3))
WORLDS = st.tuples(st.sampled_from(SIZES), st.lists(EVENTS, max_size=16))
SEEN = (Sight(),) * 5
BLIND = st.tuples(*(st.builds(Sight, *(st.booleans() | st.just(True),) * 4) for _ in range(5)))  # noqa: FBT003
_NUMBERS = st.none() | st.integers(0, 4)
REQUESTS = st.builds(RepairRequest, instance=_NUMBERS, force=st.booleans(), escrow=st.booleans()) | st.builds(
    RepairRequest, promote=_NUMBERS, force=st.booleans(), escrow=st.booleans()
)


def drawn_by(
    random: Random,
) -> tuple[tuple[int, list[tuple[str, int, int]]], tuple[Sight, ...], RepairRequest]:
    """Draw a history, its visibility and a request with `random` instead of Hypothesis."""
    events = [
        (random.choice(KINDS), random.randrange(5), random.randrange(1, 4))
        for _ in range(random.randrange(17))
    ]
    sights = tuple(Sight(*(random.random() < 0.75 for _ in range(4))) for _ in range(5))
    number = random.choice([None, *range(5)])
    which = {"promote" if random.random() < 0.5 else "instance": number}
    request = RepairRequest(**which, force=random.random() < 0.5, escrow=random.random() < 0.5)
    return (random.choice(SIZES), events), sights, request


def play(drawn: tuple[int, list[tuple[str, int, int]]]) -> World:
    world = World.of(drawn[0])
    for event in drawn[1]:
        world.play(event)
    return world

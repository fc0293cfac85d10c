"""The cluster of `promote_kit` as a case of `worst_moment`, with the moves of its operator and kubelet."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace
from functools import partial

from worst_moment import Case, in_memory

from hasteward.ports.kubernetes import PERSISTENT_VOLUME_CLAIMS, PODS
from hasteward.testing import FakeKubernetes
from hasteward_cnpg.resources import CLUSTERS, FENCED_INSTANCES, RECONCILIATION
from hasteward_lab.walker import Patient

from tests.engines.cnpg.support import heal_kit, promote_kit, space_kit

#: the state of the cluster, and the flags of its repair
REPAIRS = {
    "restart": ("down", ()),
    "clone": ("stuck", ()),
    "clone without space": ("stuck, no room", ()),
    "clone a healthy member": ("healthy", ("-i", "3", "--force")),
    "stop to read": ("hanging", ("--deep=stop",)),
    "free space": ("full", ()),
    "replace": ("empty", ()),
    "rewind": ("diverged", ("-i", "3", "--force")),
    "new volumes": ("diverged, fenced by the operator", ("-i", "3", "--force")),
    "promote a standby": ("ahead", ("--promote", "3")),
    "promote a former primary": ("diverged", ("--promote", "3", "--force")),
}


def _marks(commits: Iterable[heal_kit.Point]) -> set[str]:
    return {f"{timeline}/{position:X}" for timeline, position in commits}


@dataclass
class _Full(space_kit.FullTruth, promote_kit.Changing):
    """A new pod gives the full primary no space; a rewind does."""

    def _pod(self, api: FakeKubernetes, name: str) -> None:
        super()._pod(api, name)
        if name == "pg-1" and (self.moved or not self.left):
            self.crashing.add(name)

    def _fail_over(self, api: FakeKubernetes, name: str) -> None:
        super()._fail_over(api, name)
        self.segments = self.segments[-1:]
        self.waiting.add("pg-1")


class Busy:
    """pg-3 is the member to repair. After each move, a client commits on the primary if there is one."""

    def __init__(self, state: str) -> None:
        self.truth, self.world = space_kit.make(_Full()) if state == "full" else promote_kit.make(state)
        self.api = self.world.kubernetes
        self.truth.replaces_a_dead_primary = state != "full"
        self.acknowledged = _marks(self.truth.content())

    @contextlib.contextmanager
    def case(self, *flags: str) -> Iterator[Case]:
        tool, adapters = in_memory(heal_kit.WithADump(), self.world)
        tool.environment["HASTEWARD_HEAL_TIMEOUT"] = "20"
        patient = Patient(
            tool,
            ("-e", "cnpg", "-c", "pg", "-n", "db"),
            self.acknowledged,
            held=lambda: {name: _marks(held["pgdata"].commits) for name, held in self.truth.volumes.items()},
            captured=lambda _ordinal: _marks(self.truth.saved()),
            clock=self.world.clock,
        )
        moves: dict[str, Callable[[], bool]] = {
            "evict the primary": lambda: self.evict(self.truth.named()),
            "crash the primary": self.crash_primary,
            "evict the target": partial(self.evict, "pg-3"),
            "fail over": partial(self.fail_over, "pg-2"),
            "late pass": self.late_pass,
            "fence as diverged": self.fence_as_diverged,
            "scale down": self.scale_down,
            "revert": self.revert,
            "revert, fail over": lambda: self.revert() and self.fail_over("pg-2"),
            "revert, promote the target": lambda: self.revert() and self.fail_over("pg-3"),
        }
        made = {name: partial(self._make, move) for name, move in moves.items()}
        yield Case(patient, ("--yes", *flags), made, self.serving, adapters)

    def serving(self) -> set[str]:
        return {name for name in self.truth.volumes if self.truth.serves(self.api, name)}

    def _make(self, move: Callable[[], bool]) -> bool:
        truth = self.truth
        before = _marks(truth.content())
        if not move():
            return False
        self._settle()
        # no fence keeps a pod from rewinding its data once it waits for the primary
        safe = [held["pgdata"].commits for name, held in truth.volumes.items() if self._safe(name)]
        self.acknowledged -= before - _marks(truth.saved().union(*safe))
        if truth.named() in self.serving() and not (data := truth.primary()).standby:
            commit = (data.timeline, data.end + 0x10)
            data = replace(data, end=data.end + 0x20, commits=data.commits | {commit})
            truth.volumes[truth.named()]["pgdata"] = data
            self.acknowledged |= _marks([commit])
            self._settle()
        return True

    def _safe(self, name: str) -> bool:
        return "pgdata" in self.truth.volumes[name] and name not in self.truth.waiting

    def _settle(self) -> None:
        for _ in range(5):
            self.truth.tick(self.api)
        for name, held in self.truth.volumes.items():
            if self.truth.streams(self.api, name):
                held["pgdata"] = self.truth.cloned()

    def _has_pod(self, name: str) -> bool:
        return (PODS.title, "db", name) in self.api.objects

    def evict(self, name: str) -> bool:
        if there := self._has_pod(name):
            self.api.remove(PODS, "db", name)
        return there

    def crash_primary(self) -> bool:
        """Its server crashes at every start, until the operator has promoted a member that serves."""
        primary = self.truth.named()
        if able := primary in self.serving() and bool(self.serving() - {primary, "pg-3"}):
            self.truth.crashing.add(primary)
            self.truth.returning.add(primary)
        return able

    def fail_over(self, name: str) -> bool:
        """Also while reconciliation is paused: the instance managers follow the Cluster's status."""
        if able := name in self.serving() and name != self.truth.named():
            self.truth._fail_over(self.api, name)
        return able

    def late_pass(self) -> bool:
        """A pass that began before our pause creates a pod."""
        before = self.api.version
        self.truth._operate(self.api)
        return self.api.version != before

    def fence_as_diverged(self) -> bool:
        """A pass of 1.31 that began before our fence acts on what the standby pg-3 reported then."""
        data = self.truth.volumes["pg-3"].get("pgdata")
        if self.truth.named() == "pg-3" or data is None or not data.standby:
            return False
        self.truth.diverging.add("pg-3")
        self.truth.contain_diverged(self.api)
        return True

    def scale_down(self) -> bool:
        if self.truth.named() == "pg-3" or RECONCILIATION in self.truth.annotations(self.api):
            return False
        self.evict("pg-3")
        if (PERSISTENT_VOLUME_CLAIMS.title, "db", "pg-3") in self.api.objects:
            self.api.remove(PERSISTENT_VOLUME_CLAIMS, "db", "pg-3")
        del self.truth.volumes["pg-3"]
        change = {"spec": {"instances": 2}, "status": {"instanceNames": ["pg-1", "pg-2"]}}
        self.api.patch(CLUSTERS, "db", "pg", change)
        return True

    def revert(self) -> bool:
        """A GitOps controller, or a person, removes our annotations."""
        change = {"metadata": {"annotations": {FENCED_INSTANCES: None, RECONCILIATION: None}}}
        self.api.patch(CLUSTERS, "db", "pg", change)
        self._settle()
        return True


def broken(repair: str) -> contextlib.AbstractContextManager[Case]:
    state, flags = REPAIRS[repair]
    return Busy(state).case(*flags)

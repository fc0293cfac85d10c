"""The cluster of `heal_kit` with a changeable primary, and an operator that can lose data like the real one.

The operator rewinds a former primary as soon as its pod exists, even if it is fenced. While the primary is
down and not fenced, it promotes the next running member.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Any

from hasteward import testing
from hasteward.ports.kubernetes import PODS, Json, PodRef
from hasteward_cnpg.evidence.lsn import Lsn
from hasteward_cnpg.facts import shell, timeline
from hasteward_cnpg.facts.objects import parse_fences
from hasteward_cnpg.resources import CLUSTERS, FENCED_INSTANCES
from hasteward_testing.kubernetes import FakeKubernetes, Result

from tests.engines.cnpg.support.heal_kit import (
    CLUSTER,
    DIVERGED,
    PRIMARY,
    REPLICA,
    SICK,
    SYSTEM,
    Data,
    Ticking,
    Truth,
)

#: A stale member was promoted at 0/4800000; this one stayed on the old timeline with all commits.
AHEAD = replace(REPLICA, timeline=2, end=0x5000000)
STALE = replace(
    PRIMARY,
    timeline=3,
    ancestors=((1, 0x3000000), (2, 0x4800000)),
    end=0x4900000,
    commits=PRIMARY.until(0x4800000),
)


@dataclass
class Changing(Truth):
    """The true state of a cluster whose primary follows the Cluster's status."""

    api: FakeKubernetes | None = None
    #: pods with a former primary's data, waiting to reach the current primary for a rewind
    waiting: set[str] = field(default_factory=set)
    #: whether those pods are cut off from the primary; deleting one ends the partition
    cut: bool = False
    #: False for an operator that waits for a primary with a pod, as it does if that pod's volume is full
    replaces_a_dead_primary: bool = False
    #: crashing primaries that start again, and are rewound, once the operator has replaced them
    returning: set[str] = field(default_factory=set)
    restore_command: str = "restore %f %p"

    def kubernetes(self) -> FakeKubernetes:
        api = super().kubernetes()
        self.api = api
        return api

    def named(self) -> str:
        """The primary by the Cluster's status."""
        if self.api is None:
            return "pg-1"
        return str(self.api.objects[CLUSTERS.title, "db", "pg"]["status"]["currentPrimary"])

    def primary(self) -> Data:
        return self.volumes[self.named()].get("pgdata", PRIMARY)

    def _fenced(self, api: FakeKubernetes) -> frozenset[str]:
        return parse_fences(self.annotations(api).get(FENCED_INSTANCES, ""))[0]

    def _pod(self, api: FakeKubernetes, name: str) -> None:
        super()._pod(api, name)
        data = self.volumes[name].get("pgdata")
        self.waiting.discard(name)
        if self.api is not None and data is not None and not data.standby and name != self.named():
            self.waiting.add(name)

    def serves(self, api: FakeKubernetes, name: str) -> bool:
        return name not in self.waiting and super().serves(api, name)

    def tick(self, api: FakeKubernetes) -> None:
        for name in sorted(self.waiting):
            if (PODS.title, "db", name) not in api.objects:
                self.waiting.discard(name)
                self.cut = False
            elif self.serves(api, self.named()) and not self.cut:
                self.volumes[name]["pgdata"] = self.cloned()
                self.waiting.discard(name)
        super().tick(api)

    def _operate(self, api: FakeKubernetes) -> None:
        self._replace_unrecoverable(api)
        self.contain_diverged(api)
        primary = self.named()
        members = [name for name in self.volumes if (PODS.title, "db", name) in api.objects]
        is_down = primary not in members or (self.replaces_a_dead_primary and not self.serves(api, primary))
        if is_down and primary not in self._fenced(api):
            serving = [name for name in members if self.serves(api, name)]
            if serving:
                self._fail_over(api, serving[0])
                return
        if self._may_create_pods(api, members):
            missing = sorted(set(self.volumes) - set(members), key=lambda name: (name != self.named(), name))
            for name in missing[:1]:
                self.crashing.discard(name)
                self.hanging.discard(name)
                self._pod(api, name)
        self._label(api)

    def _fail_over(self, api: FakeKubernetes, name: str) -> None:
        old, body = self.named(), api.objects[CLUSTERS.title, "db", "pg"]
        self.crashing -= self.returning
        self.returning.clear()
        if self.serves(api, old):
            self.waiting.add(old)
        status = body["status"] | {"currentPrimary": name, "targetPrimary": name}
        api.add(CLUSTERS, body | {"status": status})
        data = self.volumes[name]["pgdata"]
        if data.standby:
            number = 1 + max(one.timeline for held in self.volumes.values() for one in held.values())
            ancestors = (*data.ancestors, (data.timeline, data.end))
            data = Data(number, data.end + 0x100, ancestors, data.commits, standby=False)
        self.volumes[name]["pgdata"] = data

    def _label(self, api: FakeKubernetes) -> None:
        for name in self.volumes:
            body = api.objects.get((PODS.title, "db", name))
            if body is None:
                continue
            role = {"cnpg.io/instanceRole": "primary" if name == self.named() else "replica"}
            labels = body["metadata"]["labels"]
            if not role.items() <= labels.items():
                api.add(PODS, body | {"metadata": body["metadata"] | {"labels": labels | role}})

    def streams(self, api: FakeKubernetes, name: str) -> bool:
        data, primary = self.volumes[name].get("pgdata"), self.primary()
        if data is None or not self.serves(api, name) or not self.serves(api, self.named()):
            return False
        left = dict(primary.ancestors).get(data.timeline, 0)
        on_its_history = data.timeline == primary.timeline or data.end <= left
        return data.standby and data.whole and on_its_history and not primary.standby

    def cloned(self) -> Data:
        return replace(self.primary(), standby=True, whole=True)

    def content(self) -> Any:
        """Every commit that still exists, on a volume or in a capture in the test's repository."""
        found = [held["pgdata"].commits for held in self.volumes.values() if "pgdata" in held]
        return sorted(frozenset().union(*found, self.saved()))

    saved: Callable[[], frozenset[tuple[int, int]]] = frozenset

    # -- what runs in pods ---------------------------------------------------------------------------------

    def run(self, api: FakeKubernetes, pod: PodRef, argv: list[str]) -> Result:
        """Handle one exec, including the scripts of a promotion."""
        if (PODS.title, "db", pod.name) in api.objects and self._member(api, pod) not in self.volumes:
            return Result(b"", b"its claim is gone", 1)
        scripts: dict[str, Callable[[FakeKubernetes, PodRef, list[str]], Result]] = {
            timeline.BRANCH: self._branch,
            timeline.MARK: self._mark,
            timeline.PROBE: self._probe,
            timeline.READ_WAL_FILE: self._wal_file,
            shell.HISTORIES: self._histories,
        }
        found = next((word for word in argv if word in scripts), None)
        if found is not None:
            method = scripts[found]
            self.ran.append(method.__name__.removeprefix("_"))
            return method(api, pod, argv[argv.index(found) + 2 :])
        if any("current_setting('restore_command')" in word for word in argv):
            return Result(json.dumps(self.restore_command).encode())
        return super().run(api, pod, argv)

    def _branch(self, api: FakeKubernetes, pod: PodRef, words: list[str]) -> Result:
        member, number = self._member(api, pod), int(words[2])
        data = self.volumes[member]["pgdata"]
        if data.timeline != number:
            assert number > data.timeline
            ancestors = (*data.ancestors, (data.timeline, data.end))
            data = replace(data, timeline=number, ancestors=ancestors, end=data.end + 0x100)
        self.volumes[member]["pgdata"] = replace(data, standby=False)
        return Result(f"waiting for server to start\n{Lsn(data.end)}\n".encode())

    def _mark(self, api: FakeKubernetes, pod: PodRef, _words: list[str]) -> Result:
        held = self.volumes[self._member(api, pod)]
        held["pgdata"] = replace(held["pgdata"], standby=True)
        return Result()

    def _probe(self, _api: FakeKubernetes, _pod: PodRef, words: list[str]) -> Result:
        return Result(f"{max(int(words[1]), 5)}\n".encode())  # the archive knows a timeline 4

    def _wal_file(self, _api: FakeKubernetes, pod: PodRef, _words: list[str]) -> Result:
        return Result(self._history(self.volumes[pod.name]["pgdata"]).encode())

    def _histories(self, _api: FakeKubernetes, _pod: PodRef, words: list[str]) -> Result:
        held, new, _, _ = self._names(words)
        assert new in held
        assert timeline.history_name(self.primary().timeline) in words
        return Result()

    def _identify(self, api: FakeKubernetes, _pod: PodRef, words: list[str]) -> Result:
        name = self.named()
        if f"host=10.0.0.{name[-1]} " not in words[0] or not self.serves(api, name):
            return Result(b"", b"connection refused", 2)
        data = self.volumes[name]["pgdata"]
        return Result(f"{SYSTEM}|{data.timeline}|{Lsn(data.end)}|\n".encode())


def _ahead(truth: Truth) -> None:
    """pg-1 was promoted by hand although pg-3 had more; pg-2 follows it."""
    truth.volumes["pg-1"]["pgdata"] = STALE
    truth.volumes["pg-2"]["pgdata"] = replace(STALE, standby=True)
    truth.volumes["pg-3"]["pgdata"] = AHEAD


def _stopped(truth: Truth) -> None:
    """Like `_ahead`, but pg-3 is the former primary and its container crashes."""
    _ahead(truth)
    truth.volumes["pg-3"]["pgdata"] = replace(AHEAD, standby=False)
    truth.crashing.add("pg-3")


def _cut_off(truth: Truth) -> None:
    """Like `_stopped`, but pg-3's instance manager waits for the primary and will not recheck its data."""
    _ahead(truth)
    truth.volumes["pg-3"]["pgdata"] = replace(AHEAD, standby=False)
    assert isinstance(truth, Changing)
    truth.waiting.add("pg-3")
    truth.cut = True


def _apart(truth: Truth) -> None:
    truth.volumes["pg-3"]["pgdata"] = DIVERGED


def _named_down(truth: Truth) -> None:
    """Like `_apart`, but the container of pg-1, the Cluster's primary, crashes."""
    _apart(truth)
    truth.crashing.add("pg-1")


STATES: dict[str, Callable[[Truth], None]] = {
    "ahead": _ahead,
    "stopped": _stopped,
    "cut off": _cut_off,
    "diverged": _apart,
    "named, but down": _named_down,
}


def make(state: str = testing.HEALTHY) -> tuple[Changing, testing.World]:
    """Build a world in the given state; returns it with its true state."""
    truth = Changing()
    if state != testing.HEALTHY:
        (SICK | STATES)[state](truth)
    api = truth.kubernetes()
    world = testing.World(
        cluster=CLUSTER,
        kubernetes=api,
        content=truth.content,
        damage=lambda: None,
        residue=truth.residue,
        clock=Ticking(truth, api),
    )

    def saved() -> frozenset[tuple[int, int]]:
        found: set[tuple[int, int]] = set()
        for one in world.repository.listed:
            if one.path.endswith("pgdata.tar"):
                text = world.repository.files[one.id]
                found |= {
                    tuple(point)
                    for point in json.loads(
                        text[text.rindex(b"[(") : text.rindex(b")]") + 2]
                        .decode()
                        .replace("(", "[")
                        .replace(")", "]")
                    )
                }
        return frozenset(found)

    truth.saved = saved
    return truth, world


__all__ = ["STATES", "Changing", "Json", "make"]

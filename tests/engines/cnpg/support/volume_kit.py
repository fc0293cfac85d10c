"""The cluster of `promote_kit` with damaged volumes, as a patient for `way_out`."""

from __future__ import annotations

import json
import shlex
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace

from way_out import in_this_process

from hasteward import testing
from hasteward.ports.kubernetes import PODS, Json, PodRef
from hasteward_cnpg.resources import CLUSTERS, DATA_DIRECTORY, FENCED_INSTANCES
from hasteward_lab.walker import Patient
from hasteward_testing.kubernetes import FakeKubernetes, Result

from tests.engines.cnpg.support import promote_kit
from tests.engines.cnpg.support.heal_kit import CLUSTER, Data, Point, Ticking, WithADump


@dataclass(frozen=True)
class Damage:
    """What is left of a data directory, as the script that inspects it prints it."""

    #: the names in a directory without a control file; None if it has one
    inside: tuple[str, ...] | None = None
    #: further sections of the output
    more: str = ""
    #: whether its container crashes; otherwise that runs on without a server
    crashes: bool = False
    #: whether the files still have the member's commits
    has_commits: bool = True


_REWRITTEN = ("pg_hba.conf", "pg_ident.conf")
_SEGMENT = f"{2:08X}{4:016X}"
STATES = {
    "removed": Damage((), crashes=True, has_commits=False),
    "emptied": Damage(_REWRITTEN, has_commits=False),
    "moved aside": Damage((), "@@beside\n./pgdata.before\n", crashes=True, has_commits=False),
    "configuration": Damage((*_REWRITTEN, "postgresql.auto.conf"), has_commits=False),
    "only a WAL volume": Damage(_REWRITTEN, f"@@wal\n./{_SEGMENT}\n"),
    "without global": Damage((*_REWRITTEN, "base", "pg_wal")),
    "without base": Damage(more="@@missing\nbase\n", crashes=True),
    "half copied": Damage(("PG_VERSION", "backup_label", "base"), crashes=True),
    "not permitted": Damage(more=f"@@errors\n{DATA_DIRECTORY}/global: Permission denied\n", crashes=True),
    "failing disk": Damage(more=f"@@errors\n{DATA_DIRECTORY}/global: Input/output error\n", crashes=True),
}


@dataclass(frozen=True)
class Ruin(Data):
    """A data directory on which no server starts."""

    damage: Damage = field(default_factory=Damage)


@dataclass
class Damaged(promote_kit.Changing):
    """No new pod and no rewind by the operator helps a member with a `Ruin`."""

    #: the commits that were read for a capture, by member
    captured: dict[str, frozenset[Point]] = field(default_factory=dict)

    def ruin(self, name: str, damage: Damage) -> None:
        data = self.volumes[name]["pgdata"]
        ruin = Ruin(**vars(data), damage=damage)
        self.volumes[name]["pgdata"] = ruin if damage.has_commits else replace(ruin, commits=frozenset())

    def fix_volume(self, name: str) -> None:
        values = vars(self.volumes[name]["pgdata"]).copy()
        del values["damage"]
        self.volumes[name]["pgdata"] = Data(**values)

    def damage_of(self, name: str) -> Damage | None:
        data = self.volumes.get(name, {}).get("pgdata")
        return data.damage if isinstance(data, Ruin) else None

    def serves(self, api: FakeKubernetes, name: str) -> bool:
        return self.damage_of(name) is None and super().serves(api, name)

    def tick(self, api: FakeKubernetes) -> None:
        self.waiting = {name for name in self.waiting if self.damage_of(name) is None}
        super().tick(api)

    def _status(self, api: FakeKubernetes, name: str) -> Json:
        status, damage = super()._status(api, name), self.damage_of(name)
        # Under a fence no server is started, so only a directory that is gone ends the container.
        if damage and damage.crashes and (damage.inside == () or name not in self._fenced(api)):
            crash_loop = {"restartCount": 4, "state": {"waiting": {"reason": "CrashLoopBackOff"}}}
            status["containerStatuses"][0] |= crash_loop
        return status

    def _look(self, api: FakeKubernetes, pod: PodRef, words: list[str]) -> Result:
        data = self._data(api, pod, words[0])
        text = super()._look(api, pod, words).stdout.decode().removesuffix("@@end\n")
        if isinstance(data, Ruin):
            if data.damage.inside is not None:
                names = "".join(f"./{name}\n" for name in data.damage.inside)
                text = f"@@presence\nlisted\n@@server\ngone\n@@inside\n{names}"
            text += data.damage.more
        return Result(f"{text}@@end\n".encode())

    def _state(self, api: FakeKubernetes, pod: PodRef, words: list[str]) -> Result:
        data = self._data(api, pod, words[0])
        if isinstance(data, Ruin) and data.damage.inside == ():
            return Result(b"", b"there are no files", 1)
        return super()._state(api, pod, words)

    def _tar(self, api: FakeKubernetes, pod: PodRef, words: list[str]) -> Result:
        member = self._member(api, pod)
        self.captured[member] = self.volumes[member]["pgdata"].commits
        return super()._tar(api, pod, words)


def _marks(commits: Iterable[Point]) -> set[str]:
    return {f"{timeline}/{position:X}" for timeline, position in commits}


class Site:
    """A cluster whose members have the damage that `states` names, and what a person can do to it."""

    def __init__(self, states: Mapping[str, str], start: str = testing.HEALTHY) -> None:
        self.truth = Damaged()
        if start != testing.HEALTHY:
            promote_kit.STATES[start](self.truth)
        self.api = self.truth.kubernetes()
        self.world = testing.World(
            cluster=CLUSTER,
            kubernetes=self.api,
            content=self.truth.content,
            damage=lambda: None,
            residue=self.truth.residue,
            clock=Ticking(self.truth, self.api),
        )
        for name, state in states.items():
            self.truth.ruin(name, STATES[state])
        self.truth.tick(self.api)
        self.acknowledged = _marks(self.truth.content())

    def patient(self) -> Patient:
        truth = self.truth
        return in_this_process(
            WithADump(),
            self.world,
            ("-e", "cnpg", "-c", "pg", "-n", "db"),
            acknowledged=self.acknowledged,
            held=lambda: {name: _marks(held["pgdata"].commits) for name, held in truth.volumes.items()},
            captured=lambda ordinal: _marks(truth.captured[f"pg-{ordinal}"]),
            by_hand={"^kubectl ": self._kubectl},
        )

    def _kubectl(self, line: str) -> None:
        for command in line.split(" && "):
            self._run(shlex.split(command)[1:])
            self.world.clock.sleep(1)

    def _run(self, words: list[str]) -> None:
        truth = self.truth
        match words:
            case ["annotate", *_, change]:
                fences = change.partition("=")[2] or json.dumps([])
                self.api.patch(
                    CLUSTERS, "db", "pg", {"metadata": {"annotations": {FENCED_INSTANCES: fences}}}
                )
            case ["delete", "pod", name, *_]:
                self.api.remove(PODS, "db", name)
            case ["exec", "-n", "db", name, "-c", "postgres", "--", "chmod", *_]:
                (container,) = truth._status(self.api, name)["containerStatuses"]
                assert "running" in container["state"]
                assert truth.damage_of(name) == STATES["not permitted"]
                truth.fix_volume(name)
            case ["describe", "pvc", name, *_]:  # and whoever runs the storage fixes it
                truth.fix_volume(name)
            case ["delete", "pods,jobs,persistentvolumeclaims", *_, labels]:
                name = labels.rpartition("=")[2]
                if name == truth.named():
                    truth._fail_over(
                        self.api, next(member for member in truth.volumes if truth.serves(self.api, member))
                    )
                self.api.remove(PODS, "db", name)
                truth.volumes[name] = {"pgdata": truth.cloned()}
            case _:
                raise AssertionError(words)

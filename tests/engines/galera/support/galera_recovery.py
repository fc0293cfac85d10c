"""The cluster of `galera_start` after all its pods were deleted, under an operator that recovers it.

The members stopped one after the other, db-1 last. Their restarted servers have reset the seqno in
``grastate.dat`` and wait for a Primary component. The operator's pass ignores a suspension, as the real one.
"""

from __future__ import annotations

import copy
from dataclasses import dataclass

from hasteward import PODS, testing
from hasteward_galera.resources import JOBS, MARIADBS, STATEFUL_SETS

from tests.engines.galera.support.galera_heal import SHOP, Ticking
from tests.engines.galera.support.galera_kit import CLUSTER, OTHER, U, grastate, start_log
from tests.engines.galera.support.galera_start import DEAD, Dead

MARIADB, SET = (MARIADBS.title, "db", "db"), (STATEFUL_SETS.title, "db", "db")
JOB, JOB_POD = (JOBS.title, "db", "db-2-recovery"), (PODS.title, "db", "db-2-recovery-x")


@dataclass
class Recovering(Dead):
    #: ticks until the pass gives up; 0 if none runs
    pass_left: int = 400
    #: ticks until the chosen member serves, if its pod can run; negative if it never does
    starts_in: int = 10
    timed_out: bool = False

    @property
    def chosen(self) -> str:
        return (
            self.api.objects[MARIADB]["status"].get("galeraRecovery", {}).get("bootstrap", {}).get("pod", "")
        )

    def _operate(self) -> None:
        if JOB not in self.api.objects:
            self.api.objects.pop(JOB_POD, None)
        if not self.pass_left:
            super()._operate()
            return
        self.pass_left -= 1
        self.starts_in -= 1
        if not self.pass_left:
            self.timed_out = True
            self.api.objects.pop(JOB, None)
            self.api.objects[SET]["spec"]["replicas"] = 3
        elif self.chosen and not self.starts_in and not self.main and self.has_pod(self.chosen):
            self._serve(self.chosen, OTHER, 1)
        elif self.chosen and self.main == set(self.servers):
            self.pass_left = 0
            body = copy.deepcopy(self.api.objects[MARIADB])
            for condition in body["status"]["conditions"]:
                condition["status"] = "True"
            self._put(MARIADBS, body)


def all_pods_deleted(flagged: str = "db-1") -> Recovering:
    """The operator has found `safe_to_bootstrap` on this member, and has just chosen it."""
    truth = Recovering()
    DEAD["waiting"](truth)
    truth.ready_message = "Not ready"
    truth.among("db-1", "db-2")
    truth.among("db-1")
    for server, seqno in zip(truth.servers.values(), (350, 353, 351), strict=True):
        safe = int(server.name == flagged)
        server.grastate, server.gvwstate, server.recovered = grastate(safe=safe), "", (U, seqno)
        server.running_log, server.restarts = start_log(seqno, safe), 0
    state = {name: {"uuid": U, "seqno": -1, "safeToBootstrap": name == flagged} for name in truth.servers}
    truth.recovery = {"state": state, "bootstrap": {"pod": flagged, "time": "2026-01-02T03:04:00Z"}}
    return truth


def world_of(truth: Recovering) -> testing.World:
    api = truth.kubernetes()
    return testing.World(
        CLUSTER, api, content=truth.content, damage=lambda: None, residue=truth.residue, clock=Ticking(truth)
    )


def job_keeps_failing() -> tuple[Recovering, testing.World]:
    """All were killed. The operator has scaled to 0, and its Job fails on the damaged files of db-2."""
    truth = Recovering()
    DEAD["killed"](truth)
    truth.servers["db-2"].recovered, truth.rows["db-2"] = None, SHOP | {"jug"}
    world = world_of(truth)
    truth.api.objects[SET]["spec"]["replicas"] = 0
    truth.api.add(JOBS, {"metadata": {"name": JOB[2], "namespace": "db"}})
    pod = copy.deepcopy(truth.api.objects[PODS.title, "db", "db-2"])
    pod["metadata"] = {"name": JOB_POD[2], "namespace": "db", "labels": {"job-name": JOB[2]}}
    truth.api.add(PODS, pod)
    truth.tick()
    return truth, world

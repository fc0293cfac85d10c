"""A replica that is Ready and streams, but refuses every login."""

from __future__ import annotations

import json
from dataclasses import dataclass, replace

import pytest

from hasteward import Authority, Depth, Health, Refused, Remediation, testing
from hasteward.ports.kubernetes import PODS, Json
from hasteward_cnpg.evidence.cluster import ServerFacts, Standby, Trouble
from hasteward_cnpg.evidence.lsn import Lsn
from hasteward_cnpg.evidence.sessions import Synchronous
from hasteward_cnpg.facts.logs import login_troubles
from hasteward_cnpg.facts.server import is_needed_for_commits
from hasteward_cnpg.plugin import plugin
from hasteward_cnpg.resources import FENCED_INSTANCES
from hasteward_testing.kubernetes import FakeKubernetes, Result

from tests.engines.cnpg.support.cnpg_kit import CLUSTER, LocalKubernetes, context_for
from tests.engines.cnpg.support.evidence_kit import primary_at
from tests.engines.cnpg.support.heal_kit import DIVERGED, REPLICA, Data, Ticking, Truth
from tests.engines.cnpg.support.repair_kit import ENGINE, REPAIR, annotate, repair, touched

FAILED = 'psql: error: connection to server on socket "/controller/run/.s.PGSQL.5432" failed: FATAL:  '
NO_MAP = 'could not open file "global/pg_filenode.map": No such file or directory'


@dataclass
class Refusing(Truth):
    """The servers of `refusing` fail every login with `error` until they get new data."""

    error: str = NO_MAP
    refusing: tuple[str, ...] = ("pg-3",)
    #: the names in the primary's pg_stat_replication
    connected: tuple[str, ...] = ("pg-2", "pg-3")
    quorum: int = 1
    slot_in_use: bool = True

    def _refuses(self, name: str) -> bool:
        return name in self.refusing and "adopt" not in self.ran

    def serves(self, api: FakeKubernetes, name: str) -> bool:
        """A fence may not stop such a server."""
        return (PODS.title, "db", name) in api.objects if self._refuses(name) else super().serves(api, name)

    def _slot(self, api: FakeKubernetes, name: str) -> Json:
        return super()._slot(api, name) | {"active": self.slot_in_use}

    def _server(self, api: FakeKubernetes, name: str) -> Result:
        if self._refuses(name):
            return Result(b"", f"{FAILED}{self.error}".encode(), 2)
        answer = super()._server(api, name)
        if name != "pg-1":
            return answer
        positions = dict.fromkeys(("sent", "written", "flushed", "replayed"))
        rows = [
            {"name": one, "state": "streaming", "sync_state": "quorum", **positions} for one in self.connected
        ]
        synchronous = {"names": f"ANY {self.quorum} (*)", "commit": "on", "waiting": 0, "longest": 0}
        return Result(
            json.dumps(json.loads(answer.stdout) | {"standbys": rows, "synchronous": synchronous}).encode()
        )


def world_of(truth: Refusing, data: Data = REPLICA) -> testing.World:
    truth.volumes["pg-3"]["pgdata"] = data
    api = truth.kubernetes()
    return testing.World(
        cluster=CLUSTER, kubernetes=api, content=truth.content, damage=lambda: None, clock=Ticking(truth, api)
    )


def remedies(world: testing.World) -> dict[str, str]:
    return {one.id: one.remedy for one in world.triage(ENGINE).diagnoses}


@pytest.mark.parametrize(
    ("error", "damage"),
    [
        (NO_MAP, True),
        ('relation mapping file "global/pg_filenode.map" contains incorrect checksum', True),
        ('could not read blocks 0..0 in file "global/1262": read only 0 of 8192 bytes', True),
        ("invalid page in block 0 of relation global/1260", True),
        ('index "pg_authid_rolname_index" contains unexpected zero page at block 0', True),
        ('database "postgres" does not exist DETAIL: The database subdirectory "base/5" is missing.', True),
        ('database "postgres" does not exist DETAIL: It seems to have just been dropped or renamed.', False),
        ('could not open file "global/pg_filenode.map": Too many open files in system', False),
        ("sorry, too many clients already", False),
        ("the database system is starting up", False),
        ('Peer authentication failed for user "postgres"', False),
        ("out of memory", False),
    ],
)
def test_only_a_login_that_fails_on_the_servers_files_is_damage(error: str, damage: bool) -> None:
    assert login_troubles(FAILED + error) == ({Trouble.NO_LOGIN} if damage else set())


@pytest.mark.servers
def test_a_real_replica_without_its_relation_map_is_down_and_behind(api: LocalKubernetes) -> None:
    path = api.servers["pg-2"].data / "global" / "pg_filenode.map"
    away = path.rename(path.with_suffix(".away"))
    try:
        found = plugin.triage(context_for(api), CLUSTER)
    finally:
        away.rename(path)

    assert (found.authority, found.newest, found.donors) == (Authority.PROVABLE, ("pg-1",), ("pg-1",))
    assert found.assessments[1].health is Health.DOWN


def test_the_printed_repair_clones_it_without_waiting_for_the_fence() -> None:
    world = world_of(truth := Refusing())
    assert remedies(world) == {"cnpg-logins-refused": REPAIR}

    result = repair(world)

    assert [(one.member, one.remediation) for one in result.treated] == [("pg-3", Remediation.RESEED)]
    assert result.well
    assert "serves" not in truth.ran


@pytest.mark.parametrize(
    "truth",
    [
        Refusing(error="sorry, too many clients already"),
        Refusing(refusing=("pg-1", "pg-2", "pg-3")),
        Refusing(connected=("pg-2",)),
        Refusing(connected=("pg-2", "pg-3", "pg-3")),
        Refusing(slot_in_use=False),
    ],
    ids=["passing", "on every member", "not streaming", "two of its name", "only a namesake"],
)
def test_without_proof_of_damage_and_of_its_data_not_even_force_touches_it(truth: Refusing) -> None:
    world = world_of(truth)

    with pytest.raises(Refused) as caught:
        repair(world, instance=3, force=True)

    assert (caught.value.code, touched(world)) == ("gate.undeterminable", [])


def test_its_files_overrule_what_the_primary_said() -> None:
    world = world_of(truth := Refusing(), replace(DIVERGED, standby=True))

    with pytest.raises(Refused, match="pg-3 has more data than the plan gives up"):
        repair(world)

    assert truth.volumes["pg-3"]["pgdata"].commits == DIVERGED.commits


def test_one_that_does_not_stream_is_read_by_a_stop_and_then_left_to_a_person() -> None:
    world = world_of(Refusing(connected=("pg-2",)))

    assert remedies(world) == {"cnpg-logins-refused": "hasteward triage -e cnpg -c pg -n db --deep=stop"}
    assert world.triage(ENGINE, Depth.STOP).illegible == ("pg-3",)


@pytest.mark.parametrize(
    ("quorum", "fence", "confirmed"),
    [(2, "[]", "the synchronous standby pg-3"), (1, '["pg-3"]', "the data and the fence of pg-3")],
)
def test_one_that_commits_need_or_that_is_fenced_has_to_be_named_and_confirmed(
    quorum: int, fence: str, confirmed: str
) -> None:
    world = world_of(Refusing(quorum=quorum))
    annotate(world, FENCED_INSTANCES, fence)
    assert remedies(world) == {"cnpg-logins-refused": f"{REPAIR} -i 3"}
    assert (repair(world).treated, touched(world)) == ((), [])

    assert repair(world, instance=3).well
    assert [plan.replaced for plan in world.approval.plans] == [(confirmed,)]


def test_a_standby_that_commits_can_do_without_is_not_needed() -> None:
    def primary(*states: str) -> ServerFacts:
        rows = (Standby(f"pg-{n}", "streaming", state, *[None] * 5) for n, state in enumerate(states, 2))
        return replace(
            primary_at(Lsn(8)), standbys=tuple(rows), synchronous=Synchronous("FIRST 1 (*)", "on", 1, 0, 0)
        )

    assert is_needed_for_commits(primary("sync", "async"), "pg-2")
    assert not is_needed_for_commits(primary("sync", "async"), "pg-3")
    assert not is_needed_for_commits(primary("sync", "potential"), "pg-2")

"""The operator on real databases for hours: every task runs once, and all published results agree."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Any, cast

import pytest
from serving import RoutingApi, Serving, Site, until, world_of

from hasteward.app.clusters import Search
from hasteward.app.world import World
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.snapshots.listing import Snapshot
from hasteward.plugins import installed_entry_points
from hasteward.ports.discovery import FoundCluster
from hasteward.ports.kubernetes import EVENTS, Kubernetes, Resource
from hasteward.ports.request import Access, ClusterRequest
from hasteward_commands.restore.request import RestoreRequest
from hasteward_lab.lab import Lab
from hasteward_lab.state import LabError
from hasteward_operator.policies.kinds import POLICIES, REPOSITORIES
from hasteward_operator.policies.repository import repository_request
from hasteward_operator.policies.rules import PREFIX
from hasteward_testing.entry import FakeEntryPoint
from hasteward_testing.toy import ToyWorld
from hasteward_testing.toy.engine import BOXES
from hasteward_testing.toy.servers import END
from hasteward_testing.toy.world import CLUSTER as BOX

pytestmark = [pytest.mark.servers, pytest.mark.sweep(1), pytest.mark.timeout(3600)]

POLICY = {
    "triageSchedule": "0 * * * *",
    "mode": "repair",
    "repositories": ["near", "far"],
    "retention": {"keepLast": 2, "keepDaily": 0, "keepWeekly": 0, "keepMonthly": 0},
    "checkSchedule": "30 4 * * *",
    "verifySchedule": "30 13 * * *",
    "pruneSchedule": "30 21 * * *",
}
#: a policy that fills the second repository by copying
COPIED = {"repositories": ["near"], "copyTo": ["far"]}
#: The hours to simulate; tasks due between two of them are caught up in the later one.
WHOLE_DAY = (0, 8, 9, 10, 11, 14, 16, 18, 20, 22)
#: seconds for the tasks of an hour, on a busy machine
PATIENCE = 900


@dataclass
class Database:
    """A cluster. `write` stores the number of an hour, and `read` returns all stored numbers."""

    ref: ClusterRef
    declared: Resource
    name: str
    write: Callable[[int], None]
    read: Callable[[], set[int]]
    request: ClusterRequest
    break_it: Callable[[], None] | None = None
    policy: str = "default"
    #: whether its engine can triage
    triaged: bool = True
    #: whether its backups are restored into a scratch server
    verified: bool = True
    wrote: dict[int, set[int]] = field(default_factory=dict)


def patiently[T](act: Callable[[], T]) -> T:
    """Retry `act`: on a busy machine a database may be restarted after failed probes."""
    end = time.monotonic() + PATIENCE
    while True:
        try:
            return act()
        except LabError:
            if time.monotonic() > end:
                raise
            time.sleep(1)


class Day:
    """All databases of a lab with the same policy. The day begins at midnight."""

    def __init__(self, site: Site, databases: list[Database], api: RoutingApi, **world: Any) -> None:
        self.site, self.databases, self.api = site, databases, api
        self.world = world_of(site, kubernetes=lambda _: cast("Kubernetes", api), **world)
        tomorrow = datetime.now(UTC) + timedelta(days=1)
        self.midnight = tomorrow.replace(hour=0, minute=0, second=0, microsecond=0)

    def annotations(self, one: Database) -> dict[str, str]:
        meta = self.api.get(one.declared, one.ref.namespace, one.name)["metadata"]
        found = (meta.get("annotations") or {}).items()
        return {name.removeprefix(PREFIX): text for name, text in found if name.startswith(PREFIX)}

    def begin(self, serving: Serving) -> None:
        self.site.clock.jump(self.midnight - timedelta(minutes=45))
        for one in self.databases:
            patiently(partial(one.write, 0))  # an empty directory is not backed up
            named = {f"{PREFIX}policy": one.policy}
            if not one.verified:
                named[f"{PREFIX}verify-schedule"] = "never"
            self.api.patch(one.declared, one.ref.namespace, one.name, {"metadata": {"annotations": named}})
        until(lambda: all(map(self.has_first_backups, self.databases)), PATIENCE, self.site.runs)
        until(serving.idle, PATIENCE, self.site.runs)

    def has_first_backups(self, database: Database) -> bool:
        """Whether both repositories have one."""
        return self.annotations(database).get("promises", "").count("storedSince") == 2

    def hour(self, hour: int, serving: Serving) -> None:
        """Set the clock to an hour, and wait until all due tasks have ended."""
        for one in self.databases:
            patiently(partial(one.write, hour))
            one.wrote[hour] = patiently(one.read)
        self.site.clock.jump(self.midnight + timedelta(hours=hour, seconds=1))
        since = f"{self.midnight + timedelta(hours=hour):%Y-%m-%dT%H:%M:%SZ}"

        def all_triaged() -> bool:
            triaged = (one for one in self.databases if one.triaged)
            return all(self.annotations(one).get("last-triage", "") >= since for one in triaged)

        until(all_triaged, PATIENCE, lambda: [self.annotations(one) for one in self.databases])
        until(serving.idle, PATIENCE, self.site.runs)

    def events(self, one: Database, reason: str) -> int:
        """The number of Events with a reason."""
        found = self.api.list(EVENTS, one.ref.namespace)
        return sum(
            row.get("count") or 1
            for row in found
            if row["reason"] == reason and row["involvedObject"]["name"] == one.name
        )

    def snapshots(self, one: Database, repository: str) -> list[Snapshot]:
        found = self.site.snapshots(repository)
        return [snapshot for snapshot in found if f"/{one.ref.name}/" in f"/{snapshot.path}"]

    def hours(self, snapshots: list[Snapshot]) -> list[int]:
        return [round((one.time - self.midnight).total_seconds()) // 3600 for one in snapshots]

    def restores(self, one: Database, repository: str, snapshot: Snapshot) -> None:
        request = RestoreRequest(one.request, repository_request(self.site.api, repository), snapshot.id)
        self.site.do(request, self.world).result()
        (hour,) = self.hours([snapshot])
        until(
            lambda: patiently(one.read) == one.wrote[hour],
            60,
            lambda: (one.ref, repository, hour, one.read()),
        )


@contextmanager
def shop(folder: Path, *, all_engines: bool = False, **policy: Any) -> Iterator[Day]:
    """PostgreSQL, a directory in a pod, and the toy database.

    With `all_engines` also Galera and OpenBao. All are in one lab.
    """
    more = {"mariadb": 3, "openbao": 3} if all_engines else {}
    with Lab.up(members=2, namespace="shop", volume_size="512Mi", beside=more) as lab:
        site = Site(lab, folder, **POLICY | policy)
        site.put(POLICIES, "copied", POLICY | policy | COPIED)
        toy = ToyWorld()
        toy.kubernetes.clock = None
        api = RoutingApi(site.api, toy.kubernetes, BOX, BOXES.group)
        entries = [*installed_entry_points(), FakeEntryPoint("toy", toy.toy)]
        databases = [postgres(lab), directory(lab), box(toy)]
        if all_engines:
            databases += [galera(lab), openbao(lab)]
        yield Day(site, databases, api, entry_points=lambda: entries)


def request_of(ref: ClusterRef, **options: Any) -> ClusterRequest:
    engine = World().plugins().engine(ref.engine)
    return Search(Access(), "", {}).request(engine, FoundCluster(ref, options=options))


def postgres(lab: Lab) -> Database:
    lab.psql(lab.primary, "CREATE TABLE hours (n int)", "app")
    ref = ClusterRef("cnpg", lab.namespace, lab.cluster)
    return Database(
        ref,
        Resource("postgresql.cnpg.io", "v1", "clusters"),
        ref.name,
        lambda hour: lab.psql(lab.primary, f"INSERT INTO hours VALUES ({hour})", "app") and None,  # noqa: S608
        lambda: set(map(int, lab.psql(lab.primary, "SELECT n FROM hours", "app").split())),
        request_of(ref),
        lambda: lab.stop(next(f"pg-{n}" for n in (1, 2) if f"pg-{n}" != lab.primary)),
    )


def galera(lab: Lab) -> Database:
    create = "CREATE DATABASE IF NOT EXISTS day; CREATE TABLE IF NOT EXISTS day.hours (n INT PRIMARY KEY)"
    patiently(lambda: lab.mariadb("mariadb-0", create))
    ref = ClusterRef("galera", lab.namespace, "mariadb")

    def refuse_to_start() -> None:
        """Leave a stale bootstrap file on a member, then replace its pod."""
        path = "/etc/mysql/mariadb.conf.d/1-bootstrap.cnf"
        lab.chaos.put("mariadb-2", path, '[galera]\nwsrep_new_cluster="ON"\n')
        lab.client.call("DELETE", f"/api/v1/namespaces/{lab.namespace}/pods/mariadb-2")
        until(lambda: "safe to bootstrap" in patiently(partial(lab.chaos.log, "mariadb-2")), 100)

    return Database(
        ref,
        Resource("k8s.mariadb.com", "v1alpha1", "mariadbs"),
        ref.name,
        lambda hour: lab.mariadb("mariadb-0", f"REPLACE INTO day.hours VALUES ({hour})") and None,  # noqa: S608
        lambda: set(map(int, lab.mariadb("mariadb-0", "SELECT n FROM day.hours").split())),
        request_of(ref),
        refuse_to_start,
        policy="copied",
    )


def openbao(lab: Lab) -> Database:
    def call(method: str, path: str, body: Any = None, pod: str = "openbao-0") -> Any:
        asked = {"pod": pod, "method": method, "path": path, "body": body}
        return lab.client.lab("POST", "openbao/openbao", asked)

    def write(hour: int) -> None:
        until(lambda: call("POST", f"kv/hours/{hour}", {"value": "x"}) == {}, 60)

    def read() -> set[int]:
        return set(map(int, call("LIST", "kv/hours").get("data", {}).get("keys", ())))

    def lose_a_peer() -> None:
        """A fourth member joins, and its pod is removed for good."""
        scale = f"/apis/apps/v1/namespaces/{lab.namespace}/statefulsets/openbao"
        peers = "sys/storage/raft/configuration"
        lab.client.call("PATCH", scale, {"spec": {"replicas": 4}})
        until(lambda: str(call("GET", peers)).count("'voter': True") == 4, 100)
        lab.client.call("PATCH", scale, {"spec": {"replicas": 3}})

    ref = ClusterRef("vault", lab.namespace, "openbao")
    sets = Resource("apps", "v1", "statefulsets")
    return Database(ref, sets, ref.name, write, read, request_of(ref), lose_a_peer, policy="copied")


def directory(lab: Lab) -> Database:
    group, version = "clinic.hasteward.prplanit.com", "v1alpha1"
    kinds = Resource(group, version, "standalonedatabases")
    script = "mkdir -p /tmp/wiki && exec sleep 100000"
    container = {
        "name": "wiki",
        "image": "docker.io/library/postgres:15",
        "command": ["sh", "-c", script],
        "securityContext": {"runAsUser": 26},
    }
    pod = {"metadata": {"name": "wiki"}, "spec": {"containers": [container]}}
    lab.client.call(
        "POST", f"/api/v1/namespaces/{lab.namespace}/pods", {"apiVersion": "v1", "kind": "Pod"} | pod
    )
    lab.wait(lambda: (lab.pod("wiki").get("status") or {}).get("phase") == "Running", 60)
    spec = {"dbType": "files", "paths": ["/tmp/wiki"]}
    body = {"apiVersion": f"{group}/{version}", "kind": "StandaloneDatabase", "metadata": {"name": "wiki"}}
    lab.client.call(
        "POST",
        f"/apis/{group}/{version}/namespaces/{lab.namespace}/standalonedatabases",
        body | {"spec": spec},
    )
    ref = ClusterRef("standalone", lab.namespace, "wiki")
    return Database(
        ref,
        kinds,
        ref.name,
        lambda hour: lab.exec("wiki", ["touch", f"/tmp/wiki/{hour}"]) and None,
        lambda: set(map(int, lab.exec("wiki", ["ls", "/tmp/wiki"]).stdout.split())),
        request_of(ref, db_type="files", path=("/tmp/wiki",)),
        triaged=False,
    )


def box(toy: ToyWorld) -> Database:
    def rows() -> list[bytes]:
        return toy.servers.live.removesuffix(END).splitlines()

    def write(hour: int) -> None:
        torn = [name for name, files in toy.servers.files.items() if files["live"] != toy.servers.live]
        live = b"\n".join([*rows(), str(hour).encode(), END])
        for name, files in toy.servers.files.items():
            if name not in torn:
                files["live"] = live

    def read() -> set[int]:
        return {int(row) for row in rows() if row.isdigit()}

    return Database(
        BOX,
        BOXES,
        BOX.name,
        write,
        read,
        ClusterRequest(BOX),
        lambda: toy.harm("torn", "box-3"),
        # its servers cannot run in the lab
        verified=False,
    )


def live(day: Day, hours: Collection[int], backups: list[int], *, broken: int = 0) -> None:
    """Run the operator for some hours. In the hour `broken`, a replica of each database fails."""
    with Serving(day.site, day.world) as serving:
        day.begin(serving)
        for hour in hours:
            day.hour(hour, serving)
            if broken and hour == broken:
                for one in day.databases:
                    if one.break_it:
                        one.break_it()
        measured = serving.metrics()
    begun = Counter(name.partition("-")[0] for name in day.api.created)
    # the first backups do not wait for the schedule
    whole, times = hours == WHOLE_DAY, 1 + len(backups)
    copied = sum(one.policy == "copied" for one in day.databases)
    expected = {
        "backup": times * (2 * len(day.databases) - copied),
        "copy": times * copied,
        "verify": sum(one.verified for one in day.databases) * whole,
        "check": 2 * whole,
        "prune": 2 * whole,
        "repair": sum(one.break_it is not None for one in day.databases) * bool(broken),
    }
    assert {kind: begun[kind] for kind in expected} == expected, day.api.created
    for one in day.databases:
        tells_one_story(day, one, measured, times, broken=bool(broken and one.break_it), whole=whole)
    for repository in ("near", "far"):
        status = day.site.api.get(REPOSITORIES, "", repository)["status"]
        assert status["ready"] is True, status


def tells_one_story(
    day: Day, one: Database, measured: dict[str, float], backups: int, *, broken: bool, whole: bool
) -> None:
    """Assert that annotations, Events and metrics agree on a database's backups."""
    annotations, copied = day.annotations(one), one.policy == "copied"
    assert annotations.get("last-triage-result") == ("healthy" if one.triaged else None)
    events = {
        "BackupSucceeded": backups * (1 if copied else 2),
        "CopySucceeded": backups * copied,
        "VerifySucceeded": whole and one.verified,
        "RepairSucceeded": broken,
        **dict.fromkeys(("BackupFailed", "CopyFailed", "VerifyFailed", "RepairFailed"), 0),
    }
    assert {reason: day.events(one, reason) for reason in events} == events, one.ref
    mine = {name: value for name, value in measured.items() if f'engine="{one.ref.engine}"' in name}
    ended = [value for name, value in mine.items() if name.startswith("backup_last_success_timestamp")]
    assert int(max(ended)) == datetime.fromisoformat(annotations["last-backup"]).timestamp()
    totals = {value for name, value in mine.items() if "backup_total" in name and "success" in name}
    assert totals == {backups}


def restore_all(day: Day, hours: list[int]) -> None:
    """Restore one hour's backup from each repository, and check that it has that hour's data.

    A backup taken before a repair counts like any other.
    """
    for number, repository in enumerate(("near", "far")):
        for one in day.databases:
            left = [snapshot for snapshot in day.snapshots(one, repository) if snapshot.time >= day.midnight]
            before_repair = day.hours([each for each in left if each.tags.reason == "escrow"])
            assert day.hours(left) == sorted(hours + before_repair)[-2:], (one.ref, repository)
            day.restores(one, repository, left[number])


@pytest.mark.long
def test_two_hours_of_three_engines(tmp_path: Path) -> None:
    with shop(tmp_path, backupSchedule="0 * * * *") as day:
        live(day, (0, 1), [0, 1])
        restore_all(day, [0, 1])


@pytest.mark.long
def test_a_day_of_all_engines(tmp_path: Path) -> None:
    """Replicas fail at eight. The last prune leaves two backups of each database."""
    with shop(tmp_path, all_engines=True, backupSchedule="0 */8 * * *") as day:
        live(day, WHOLE_DAY, [0, 8, 16], broken=8)
        restore_all(day, [8, 16])

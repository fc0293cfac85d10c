"""`prune` on real repositories: agreement with restic's counting, what it removes, and failures."""

from __future__ import annotations

import contextlib
import json
import os
import signal
import subprocess
import sys
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from pathlib import Path
from shutil import copytree, rmtree
from types import SimpleNamespace
from typing import Any

import pytest
from logged_history import LoggedServer
from rest_store import CUT, no_trouble, serving
from stores import needs, rest_server

from hasteward.app.front import (
    Confirmation,
    Finished,
    PasswordText,
    Policy,
    PruneRequest,
    RepositoryRequest,
    run,
)
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import ExitCode, RunFailed
from hasteward.domain.events import Event, PhaseStarted
from hasteward.domain.snapshots.listing import Snapshot, entries, manifest_path
from hasteward_commands.prune.restic import prune
from hasteward_commands.prune.rules import decide
from hasteward_restic.password import Password
from hasteward_restic.program import ResticProgram
from hasteward_restic.repository import ResticRepository

pytestmark = pytest.mark.servers

PASSWORD = "correct horse battery"
SECRET = Password(lambda: PASSWORD, "the tests")
NOW = datetime.now(UTC).replace(microsecond=0)
LAST_ONE = Policy(1, 0, 0, 0)
#: hours before now, oldest first: years, months, weeks and days apart, then several a day
AGES = (17000, 9000, 1600, 900, 200, 49, 47, 20, 3, 1)
MAIN = "from hasteward.cli.main import main; raise SystemExit(main())"
ONLY_LAST = ("--keep-last", "1", "--keep-daily", "0", "--keep-weekly", "0", "--keep-monthly", "0")
#: With these too, prune needs no saved retention, which the random manifests here cannot give.
ONLY_LAST += ("--keep-yearly", "0", "--keep-within", "0d", "--min-backups", "1")


class Store:
    """A local repository, with direct access to restic and to `prune` through the app."""

    def __init__(self, location: Path, program: ResticProgram, environment: Mapping[str, str]) -> None:
        self.location = location
        self._program = program.path
        own = {"RESTIC_PASSWORD": PASSWORD, "RESTIC_REPOSITORY": str(location)}
        self.environment = {**os.environ, **environment, **own}

    def restic(self, *arguments: str) -> str:
        done = subprocess.run(
            [self._program, *arguments], env=self.environment, check=True, capture_output=True, text=True
        )
        return done.stdout

    def save(self, name: str, hours: int, *, cluster: str = "pg", proven: bool = True) -> None:
        """Save a snapshot that is `hours` old, as a run called `name` would."""
        path, time = f"shop/{cluster}/dump.sql", f"{NOW - timedelta(hours=hours):%Y-%m-%d %H:%M:%S}"
        common = ["engine=toy", f"cluster={cluster}", "namespace=shop", f"run={name}", "proof=commit-1"]
        for kind, place in (("manifest", manifest_path(path)), ("backup", path))[not proven :]:
            tags = [word for tag in (*common, f"type={kind}") for word in ("--tag", tag)]
            self.restic(
                *(
                    "backup",
                    "--quiet",
                    "--host",
                    "hasteward",
                    "--time",
                    time,
                    "--stdin-filename",
                    place,
                    *tags,
                ),
                *("--stdin-from-command", "--", "head", "-c", "100000", "/dev/urandom"),
            )

    def prune(self, policy: Policy, *, place: str = "", stall: float = 20, **wanted: Any) -> Finished:
        """Run prune; `wanted` holds request fields, plus `dry_run` and `agreed`."""
        how = {name: wanted.pop(name) for name in ("dry_run", "agreed") if name in wanted}
        request = RepositoryRequest(place or str(self.location), PasswordText(PASSWORD), stall_seconds=stall)
        return run(PruneRequest(request, policy, **wanted), confirmation=Confirmation(**how))

    def types(self) -> list[str]:
        """The type tags of all snapshots."""
        tags = [one["tags"] for one in json.loads(self.restic("snapshots", "--json", "--no-lock"))]
        return sorted(tag.removeprefix("type=") for each in tags for tag in each if tag.startswith("type="))

    def size(self) -> int:
        return sum(file.stat().st_size for file in self.location.glob("*/**/*") if file.is_file())


@pytest.fixture(autouse=True)
def surroundings(environment: dict[str, str], monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """Share restic's cache with the other tests, but not hasteward's state."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    for name, value in environment.items():
        monkeypatch.setenv(name, value)


@pytest.fixture
def empty(location: Path, program: ResticProgram, environment: dict[str, str]) -> Store:
    return Store(location, program, environment)


@pytest.fixture(scope="module")
def three(
    template: Path,
    program: ResticProgram,
    environment: dict[str, str],
    tmp_path_factory: pytest.TempPathFactory,
) -> Path:
    """A repository with the backups of three days."""
    location = Path(copytree(template, tmp_path_factory.mktemp("three") / "repository"))
    for day in (3, 2, 1):
        Store(location, program, environment).save(f"run-{day}", day * 24)
    return location


@pytest.fixture
def store(three: Path, tmp_path: Path, program: ResticProgram, environment: dict[str, str]) -> Store:
    """A private copy of `three`."""
    return Store(Path(copytree(three, tmp_path / "three")), program, environment)


def as_restic_counts(store: Store, policy: Policy) -> dict[str, set[str]]:
    """Restic's reasons for keeping each snapshot, translated into ours."""
    asked = {
        "last": policy.last,
        "daily": policy.daily,
        "weekly": policy.weekly,
        "monthly": policy.monthly,
        "yearly": policy.yearly,
        "within": policy.within,
    }
    flags = [word for name, value in asked.items() if value for word in (f"--keep-{name}", str(value))]
    told = store.restic("forget", "--dry-run", "--json", "--no-lock", "--group-by", "", *flags)
    (group,) = json.loads(told.splitlines()[0])
    return {
        one["snapshot"]["id"]: {reason.removesuffix(" snapshot") for reason in one["matches"]}
        for one in group["reasons"]
    }


def test_it_counts_as_restic_does(empty: Store, open_at: Callable[..., ResticRepository]) -> None:
    for hours in AGES:
        empty.save(f"run-{hours}", hours, proven=False)
    found = entries(open_at(empty.location).snapshots())

    for policy in (
        Policy(),
        Policy(3, 2, 1, 1, 1),
        Policy(0, 0, 4, 0, 9),
        Policy(1, 0, 0, 3, 0, "1y2m10d5h"),
    ):
        ours = {
            entry.snapshot.id: set(each.reasons)
            for each in decide(found, policy, NOW)
            if each.kept
            for entry in each.entries
        }
        assert ours == as_restic_counts(empty, policy), policy


def test_it_removes_snapshots_with_their_manifests_and_frees_their_data(store: Store) -> None:
    before = store.size()

    planned = store.prune(LAST_ONE, dry_run=True).result()
    assert store.types() == ["backup"] * 3 + ["manifest"] * 3
    assert [one.reasons for one in planned.kept] == [("last", "newest proven")]

    done = store.prune(LAST_ONE, cluster="pg", namespace="shop", engine="Toy").result()
    assert (done.removed, done.kept) == (planned.removed, planned.kept)
    assert store.types() == ["backup", "manifest"]
    assert store.size() < before - 350_000
    store.restic("check", "--read-data")


def test_several_clusters_have_to_be_agreed_to(store: Store) -> None:
    store.save("other", 1, cluster="other")

    refused = store.prune(LAST_ONE)
    assert refused.error is not None
    assert (refused.status, refused.error.code) == (ExitCode.REFUSED, "gate.yes")
    assert refused.error.message == "this would prune 2 clusters: shop/other, shop/pg"
    assert len(store.prune(LAST_ONE, dry_run=True).result().removed) == 2
    assert len(store.prune(LAST_ONE, agreed=True).result().removed) == 2
    unknown = store.prune(LAST_ONE, cluster="pgg", namespace="shop")
    assert unknown.error is not None
    assert unknown.error.message == "the repository holds no snapshot of shop/pgg"


def test_leftovers_of_an_interrupted_prune_are_removed_by_the_next(store: Store) -> None:
    """It stopped after the data and before the manifests, so the policy alone would remove nothing."""
    store.restic("forget", *[one.id for one in store.prune(LAST_ONE, dry_run=True).result().removed])
    assert store.types() == ["backup"] + ["manifest"] * 3

    assert store.prune(LAST_ONE).result().removed == ()
    assert store.types() == ["backup", "manifest"]


@needs("restic-rest-server")
def test_a_store_that_lets_nothing_be_removed_is_named(store: Store) -> None:
    """Restic 0.18 reports the snapshots as removed although they remain."""
    with rest_server(store.location.parent, options=["--append-only"]) as url:
        done = store.prune(LAST_ONE, place=f"rest:{url}/{store.location.name}/")

    assert done.error is not None
    assert (done.status, done.error.code) == (ExitCode.DEPENDENCY, "repository.append_only")
    assert done.error.hint == "prune with the credentials of its administrator"
    assert store.types() == ["backup"] * 3 + ["manifest"] * 3 + ["removal"]


@pytest.mark.parametrize("status", [pytest.param(500, marks=pytest.mark.long), CUT])
def test_what_a_store_that_failed_half_way_still_has_the_next_run_removes(store: Store, status: int) -> None:
    asked: list[str] = []

    def trouble(method: str, path: str) -> int:
        """Allow only one snapshot to be deleted."""
        if method != "DELETE" or path.startswith("/locks/"):
            return 0
        asked.append(path)
        return 0 if path == asked[0] else status

    with serving(store.location) as server:
        server.trouble = trouble
        assert store.prune(LAST_ONE, place=server.location, stall=2).status is ExitCode.DEPENDENCY
        assert store.types() == ["backup"] * 2 + ["manifest"] * 3 + ["removal"]

        server.trouble = no_trouble
        assert len(store.prune(LAST_ONE, place=server.location).result().removed) == 1

    assert store.types() == ["backup", "manifest"]


#: Kill points: while snapshots are forgotten, and while restic frees their data.
MOMENTS: tuple[Callable[[int, bool], bool], ...] = (
    lambda snapshots, _: snapshots < 6,
    lambda snapshots, locked: snapshots == 2 and locked,
)


def test_killed_at_any_moment_it_leaves_what_the_next_run_completes(
    store: Store, three: Path, open_at: Callable[..., ResticRepository], processes: Any
) -> None:
    """Restic is killed too, as in a machine crash, so its lock remains."""
    for reached in MOMENTS:
        rmtree(store.location)
        copytree(three, store.location)
        command = [sys.executable, "-c", MAIN, "prune", "--backups-path", str(store.location), *ONLY_LAST]
        child = subprocess.Popen(command, env=store.environment, stderr=subprocess.DEVNULL)
        try:
            while not reached(*state(store.location)):
                assert child.poll() is None, "it was done before its moment came"
            child.send_signal(signal.SIGSTOP)
            groups = processes.groups(store.location)
            for group in groups - {os.getpgid(child.pid)}:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(group, signal.SIGKILL)
        finally:
            child.kill()
            child.wait()

        assert all(one.proven for one in entries(open_at(store.location).snapshots()))
        store.prune(LAST_ONE).result()
        assert store.types() == ["backup", "manifest"]
    store.restic("check", "--read-data")


def state(location: Path) -> tuple[int, bool]:
    """How many snapshots there are, and whether the repository is locked."""
    return len([*(location / "snapshots").iterdir()]), any((location / "locks").iterdir())


def test_a_full_disk_is_freed_as_far_as_possible_without_repacking(
    small_repository: Path, program: ResticProgram, environment: dict[str, str], tmp_path: Path
) -> None:
    """A partly used pack would have to be rewritten, which needs space."""
    store = Store(small_repository, program, environment)
    launcher = ResticRepository(str(small_repository), SECRET, program, environment, patience=20).launcher
    both = [str(tmp_path / name) for name in "ab"]
    for file in both:
        Path(file).write_bytes(os.urandom(1_000_000))
    store.restic("backup", *both)
    store.restic("backup", both[1])
    store.restic("forget", "--keep-last", "1", "--group-by", "")
    filler = small_repository.with_name("filler")
    with filler.open("wb", buffering=0) as stream, contextlib.suppress(OSError):
        while True:
            stream.write(bytes(4096))

    with pytest.raises(RunFailed) as told:
        prune(launcher)
    assert told.value.code == "restic.full"  # there is no room for its lock

    os.truncate(filler, filler.stat().st_size - 64 * 1024)
    prune(launcher)
    filler.unlink()
    prune(launcher)
    assert store.size() < 1_500_000
    store.restic("check", "--read-data")


def test_a_held_snapshot_is_not_pruned(store: Store, open_at: Callable[..., ResticRepository]) -> None:
    repository = open_at(store.location)
    oldest, size = entries(repository.snapshots())[-1].snapshot.id, store.size()

    with repository.hold(oldest) as is_held:
        assert is_held()
        blocked = store.prune(LAST_ONE, stall=6)

    assert blocked.status is ExitCode.REPOSITORY_LOCKED
    assert blocked.report().count("waiting for up to") == 1

    assert store.size() >= size
    assert len(store.prune(LAST_ONE).result().removed) == 2
    with repository.hold(oldest) as is_held:
        assert not is_held()


def test_after_a_wait_it_removes_nothing_that_has_become_the_last_backup(
    store: Store, open_at: Callable[..., ResticRepository]
) -> None:
    repository = open_at(store.location)
    newest, *_, oldest = (entry.snapshot.id for entry in entries(repository.snapshots()))

    def lose_the_newest(event: Event) -> None:
        if isinstance(event, PhaseStarted):
            (store.location / "snapshots" / newest).unlink()

    request = PruneRequest(RepositoryRequest(str(store.location), PasswordText(PASSWORD)), LAST_ONE)
    with repository.hold(oldest) as is_held:
        assert is_held()
        done = run(request, reporter=SimpleNamespace(emit=lose_the_newest))

    assert (done.error and done.error.code, store.types().count("backup")) == ("plan.outdated", 2)


def test_the_manifest_of_a_backup_that_began_meanwhile_stays(store: Store) -> None:
    """A manifest is saved before its data, and looks like a leftover until then."""
    older = set(store.location.glob("snapshots/*"))
    store.save("running", 0)
    (data,) = json.loads(store.restic("snapshots", "--json", "--tag", "run=running,type=backup"))
    (store.location / "snapshots" / data["id"]).unlink()
    (manifest,) = set(store.location.glob("snapshots/*")) - older
    hidden = manifest.rename(store.location.with_name("manifest"))

    def save_the_manifest(event: Event) -> None:
        if isinstance(event, PhaseStarted):
            hidden.rename(manifest)

    request = PruneRequest(RepositoryRequest(str(store.location), PasswordText(PASSWORD)), LAST_ONE)
    done = run(request, reporter=SimpleNamespace(emit=save_the_manifest))

    assert (done.error, store.types()) == (None, ["backup", "manifest", "manifest"])


def test_two_prunes_at_once_both_succeed(store: Store) -> None:
    with ThreadPoolExecutor() as pool:
        errors = list(pool.map(lambda _: store.prune(LAST_ONE, stall=120).error, range(2)))

    assert (errors, store.types()) == ([None, None], ["backup", "manifest"])


def save_all(repository: ResticRepository, snapshots: list[Snapshot]) -> None:
    for snapshot in snapshots:
        with repository.save(snapshot.path, snapshot.tags, snapshot.time, stall_seconds=20) as stream:
            stream.write(b"{}")
            stream.commit()


def test_pieces_are_pruned_with_their_clusters_backups_and_the_record_of_their_break(
    empty: Store, program: ResticProgram, environment: dict[str, str]
) -> None:
    server = LoggedServer()
    server.back_up(1)
    for day in (1.1, 1.2):
        server.save_logs(day)
    server.break_chain(2)
    repository = ResticRepository(str(empty.location), SECRET, program, environment)
    save_all(repository, server.listing)
    box, other = (ClusterRef("toy", "db", name) for name in ("box", "other"))

    for filters in ({"clusters": (other,)}, {"namespace": "shop"}, {"type": "diverged"}):
        assert empty.prune(LAST_ONE, dry_run=True, **filters).result().logs == ()
    (logs,) = empty.prune(LAST_ONE, clusters=(box,)).result().logs
    assert (logs.superseded, empty.types()) == (1, ["backup", "logs", "logs-broken", "manifest"])

    server.back_up(40)
    save_all(repository, server.listing[-2:])
    empty.prune(LAST_ONE, cluster="box").result()
    assert empty.types() == ["backup", "manifest"]


def test_a_chain_that_begins_after_the_plan_keeps_its_base(
    empty: Store, program: ResticProgram, environment: dict[str, str]
) -> None:
    server = LoggedServer()
    server.back_up(1)
    server.save_logs(2.5)
    piece = server.listing.pop()
    server.back_up(2)
    repository = ResticRepository(str(empty.location), SECRET, program, environment)
    save_all(repository, server.listing)

    def save_the_piece(event: Event) -> None:
        if isinstance(event, PhaseStarted):
            save_all(repository, [piece])

    request = PruneRequest(RepositoryRequest(str(empty.location), PasswordText(PASSWORD)), LAST_ONE)
    done = run(request, reporter=SimpleNamespace(emit=save_the_piece))

    assert (done.error and done.error.code, empty.types().count("backup")) == ("plan.outdated", 2)

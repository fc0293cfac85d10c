"""MongoDB on real servers: one moment, restore beside the live data, undo, verify, and death."""

from __future__ import annotations

import contextlib
import itertools
import json
import os
import shlex
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import bson
import pytest
import sweeps
from bson import json_util
from local_servers import free_port, make_certificate
from ls_kit import ls
from pymongo import WriteConcern
from pymongo.errors import WTimeoutError

from hasteward import (
    DependencyError,
    HostRef,
    InvalidInput,
    Refused,
    RunFailed,
    Unproven,
)
from hasteward_commands.kept.pipeline import discard, list_kept
from hasteward_kit.domain.inventory import differences
from hasteward_kit.domain.kept_data import Unwanted
from hasteward_lab.conformance import Hasteward, cheap_repository
from hasteward_standalone.checks import checks
from hasteward_standalone.mongo.collect.archive import ArchiveReader, ArchiveWriter
from hasteward_standalone.mongo.inventory import ArchiveInventory, Changes
from hasteward_testing.reporter import Approval

from tests.engines.standalone.support.mongo_kit import (
    PREFIX,
    PROGRAMS,
    TOOLS,
    Mongo,
    connected,
    mongod,
    needs_mongo,
    replica_set,
    save_as_0_1_0,
)
from tests.engines.standalone.support.standalone_kit import (
    CLUSTER,
    PASSWORD,
    Death,
    DyingHost,
    Steward,
    Watched,
    check_shared_server,
    engine,
    local,
)
from tests.engines.standalone.support.standalone_kit import running as processes

pytestmark = [needs_mongo, pytest.mark.servers, pytest.mark.timeout(600)]

LONG = "ü" * 122


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("mongo")


@pytest.fixture(scope="module")
def running(folder: Path) -> Iterator[Mongo]:
    with replica_set(folder) as server:
        yield server


@pytest.fixture
def server(running: Mongo) -> Mongo:
    """With two small collections and a view."""
    running.wipe()
    shop = running.client.shop
    shop.orders.insert_many({"_id": number, "n": number} for number in range(3))
    shop.orders.create_index("n", unique=True)
    shop.totals.insert_one({"_id": 1, "n": 3})
    shop.create_collection("first", viewOn="orders", pipeline=[{"$sort": {"n": 1, "_id": -1}}, {"$limit": 1}])
    return running


@pytest.fixture
def keeper(server: Mongo, tmp_path: Path) -> Steward:
    """hasteward on that server. It fails the test if the password is in an argument."""

    def check(argv: Any) -> None:
        assert "% password" not in " ".join(argv)

    (tmp_path / "secret").write_text(PASSWORD)
    options = {"db_type": "mongo", "db_port": server.port, "secret_file": str(tmp_path / "secret")}
    return Steward(Watched(local(tmp_path / "locks"), check), HostRef(PREFIX), options)


@pytest.fixture(scope="module")
def programs() -> Iterator[str]:
    """A copy that the user of a scratch server can reach; the project's folder may be closed to it."""
    with tempfile.TemporaryDirectory() as shared:
        Path(shared).chmod(0o755)
        copy = "cp -alT $0 $1 2>/dev/null || cp -afT $0 $1"
        subprocess.run(["sh", "-c", copy, PROGRAMS.parent.resolve(), f"{shared}/mongodb"], check=True)
        if TOOLS != PROGRAMS:
            subprocess.run(
                ["cp", "-R", "--remove-destination", f"{TOOLS}/.", f"{shared}/mongodb/bin"], check=True
            )
        yield f"{shared}/mongodb/bin"


def damage(server: Mongo) -> dict[str, Any]:
    shop = server.client.shop
    shop.orders.delete_one({"_id": 0})
    shop.totals.drop()
    shop.later.insert_one({"_id": 1})
    shop.command("collMod", "first", viewOn="orders", pipeline=[])
    return server.content()


def staged(server: Mongo) -> list[str]:
    return [name for name in server.names() if ".hasteward_new" in name and not name.endswith("_")]


def kept_data(keeper: Steward) -> list[tuple[str, str]]:
    """The end of each name, and its kind."""
    listed = list_kept(engine(), keeper.context(), CLUSTER)
    return sorted((data.name.rpartition("Z_")[2], data.kind) for data in listed)


def once(keeper: Steward, due: Callable[[], object], act: Callable[[], object]) -> None:
    """Act before the first command at which it is `due`."""
    pending = [act]

    def tell(_argv: Any) -> None:
        if pending and due():
            pending.pop()()

    keeper.host = Watched(keeper.host, tell)


def before_swap(server: Mongo, keeper: Steward, act: Callable[[], object]) -> None:
    journal = server.client.hasteward_journal.restores
    once(keeper, lambda: journal.find_one({"record": {"$regex": f'"run": "{keeper.last}".*"swapping"'}}), act)


def at_the_question(keeper: Steward, act: Callable[[], object]) -> None:
    asked = len(keeper.approval.plans)
    once(keeper, lambda: len(keeper.approval.plans) > asked, act)


def obstruct(server: Mongo, name: str) -> None:
    """The server refuses to rename a collection to the name of a view."""
    server.client.shop.create_collection(name, viewOn="nothing", pipeline=[])


def elsewhere(keeper: Steward, folder: Path) -> Steward:
    """Another person, who reaches the server in another way, and whose clock is ahead."""
    options = keeper.options | {"db_host": "127.0.0.2"}
    return replace(keeper, host=local(folder / "elsewhere"), options=options, approval=Approval(), runs=1000)


def test_everything_comes_back_is_verified_and_can_be_undone(
    server: Mongo, keeper: Steward, programs: str
) -> None:
    shop, odd = server.client.shop, server.client["ö-d%b"]
    shop["system.js"].insert_one({"_id": "f", "value": bson.Code("function () {}")})
    shop.create_collection("log", capped=True, size=4096, collation={"locale": "de"})
    shop.log.insert_one({"big": bson.Int64(1), "exact": bson.Decimal128("0.1"), "bytes": b"\xff" * 4})
    shop.command("collMod", "totals", validator={"absent": {"$exists": True}})
    odd['a "b" */.c'].insert_one({"_id": {"b": 1, "a": 2}})
    odd[LONG[:-2]].insert_one({})
    odd[LONG[:-3]].insert_one({})
    for user in ("clerk", "kept"):
        shop.command("createUser", user, pwd="old", roles=["read"])
    saved = server.content()
    snapshot = keeper.backup().snapshot
    assert keeper.approval.plans[0].notes == ("with the oplog: all databases are consistent with each other",)
    shop.command("updateUser", "kept", pwd="new")
    server.client.other.t.insert_one({"_id": 1})
    damaged = damage(server)

    keeper.approval.answer = False
    keeper.restore()
    assert len(server.names()) == len(damaged) + 1, "a dry run leaves only system.views beside them"
    keeper.approval.answer = True
    outcome = keeper.restore().outcome

    assert server.content() == saved | {"other.t": damaged["other.t"]}
    assert outcome.restored == ("shop", "ö-d%b")
    for user, password in (("clerk", "old"), ("kept", "new")):
        with connected(server.port, username=user, password=password, authSource="shop") as client:
            assert client.shop.orders.count_documents({}) == 3
    assert b"hasteward_" not in keeper.repository.files[keeper.backup().snapshot]
    keeper.options["db_port"] = 1  # a drill does not connect to the source
    # without --programs: the scratch server is found on the PATH of --via
    verdict = replace(keeper, via=HostRef(("env", f"PATH={programs}:/usr/bin:/bin"))).verify()
    assert (verdict.result, verdict.differences) == ("verified", ())
    keeper.options["db_port"] = server.port

    keeper.undo()
    assert server.content() == damaged
    keeper.undo()
    assert server.content() == damaged, "a second undo goes no further"
    with pytest.raises(InvalidInput, match="has no database nope; it has shop, ö-d%b"):
        keeper.restore("nope", snapshot=snapshot)
    kept = server.names()
    keeper.restore("shop", snapshot=snapshot, keep_old=False)
    assert {name for name in server.names() if "hasteward" in name} <= set(kept)
    with pytest.raises(Refused, match="were dropped"):
        keeper.undo()
    shop.command("dropAllUsersFromDatabase")


def test_a_replica_set_is_restored_as_it_was_at_the_end_of_the_dump(
    server: Mongo, keeper: Steward, programs: str
) -> None:
    client, shop = server.client, server.client.shop
    point = {"configureFailPoint": "waitAfterCommandFinishesExecution"}

    def write_meanwhile(times: int) -> None:
        """While mongodump waits, after it has listed the collections and before it reads them."""
        waiting = {"waitForFailPoint": point["configureFailPoint"], "timesEntered": times + 1}
        client.admin.command({**waiting, "maxTimeMS": 120000})
        with client.start_session() as session, session.start_transaction():
            shop.orders.insert_one({"_id": 3, "n": 3}, session=session)
            shop.totals.update_one({}, {"$inc": {"n": 1}}, session=session)
        shop.totals.create_index("n")
        shop.brief.insert_one({"_id": 1})
        shop.brief.update_one({}, {"$set": {"n": 1}})
        shop.create_collection("second", viewOn="totals", pipeline=[])
        shop.orders.update_one({"_id": 1}, {"$set": {"paid": True}})
        shop.orders.delete_one({"_id": 1})
        client.new.t.insert_many([{"_id": 1}, {"_id": 2}])
        client.passing.t.insert_one({})
        client.drop_database("passing")
        client.admin.command({**point, "mode": "off"})

    with ThreadPoolExecutor() as pool:

        def before_the_dump(argv: Any) -> None:
            if "--numParallelCollections=1" in argv:
                data = {"ns": "admin.system.users", "commands": ["find"]}
                times = client.admin.command({**point, "mode": "alwaysOn", "data": data})["count"]
                writes.append(pool.submit(write_meanwhile, times))

        writes: list[Any] = []
        host, keeper.host = keeper.host, Watched(keeper.host, before_the_dump)
        keeper.backup()
        keeper.host = host
        writes[0].result()
    saved = server.content()
    client.drop_database("new")
    client.passing.mine.insert_one({"_id": 1})
    damaged = damage(server)

    keeper.restore()

    assert server.content() == saved
    keeper.undo()
    assert server.content() == damaged, "the oplog was not replayed on the live collections"
    keeper.restore("shop", rename="copy")
    copied = {name.replace("shop.", "copy."): one for name, one in saved.items() if name.startswith("shop.")}
    assert server.content() == damaged | copied
    with pytest.raises(Refused, match="cannot restore the writes during the dump"):
        application(server, keeper).restore("shop")
    verdict = keeper.verify(programs=programs)
    assert (verdict.result, verdict.differences) == ("verified", ())


def while_dumping(server: Mongo, keeper: Steward, act: Callable[[int], object]) -> None:
    """Act in each dump that reads the oplog by itself, after its collections. `act` gets 0, 1, and so on."""
    numbers = itertools.count()

    def tell(argv: Any) -> None:
        if "--collection=oplog.rs" in argv and "--limit=1" not in argv:
            act(next(numbers))

    server.client.shop.noise.insert_one({})
    keeper.host = Watched(keeper.host, tell)


@pytest.mark.parametrize(("created", "torn"), [(1, []), (2, [("shop.visits1",)])])
def test_a_time_series_that_is_created_meanwhile_is_saved_by_a_second_attempt_or_is_a_gap(
    server: Mongo, keeper: Steward, created: int, torn: list[tuple[str]]
) -> None:
    shop = server.client.shop

    def create(attempt: int) -> None:
        if attempt < created:
            shop.create_collection(f"visits{attempt}", timeseries={"timeField": "at"})
        shop.visits0.insert_one({"at": datetime(2026, 1, 1, tzinfo=UTC)})

    while_dumping(server, keeper, create)

    assert [gap.torn for gap in keeper.backup(exclude_table_data=("noise",)).gaps] == torn

    keeper.restore(force=True)
    assert shop.visits0.count_documents({}) == 2


def test_renames_that_spoil_the_oplog_twice_leave_a_backup_without_it(server: Mongo, keeper: Steward) -> None:
    shop = server.client.shop
    shop.day0.insert_one({"_id": 1})
    while_dumping(server, keeper, lambda attempt: shop[f"day{attempt}"].rename(f"day{attempt + 1}"))

    assert keeper.backup(exclude_table_data=("noise",)).gaps == ()

    assert keeper.reporter.warnings() == ["dump.again"]
    server.wipe()
    keeper.restore(force=True)
    assert list(shop.day2.find()) == [{"_id": 1}]


def test_another_host_is_reached_with_tls_if_it_offers_that(server: Mongo, keeper: Steward) -> None:
    def encrypted() -> int:
        return sum(server.client.admin.command("serverStatus")["transportSecurity"].values())

    counts = [encrypted()]
    for tls in ("disable", None):
        keeper.backup(db_host=f"127.0.0.2:{free_port()},127.0.0.2:{server.port}", db_port=None, db_tls=tls)
        counts.append(encrypted())

    assert counts[0] == counts[1] < counts[2] - 1, "more than the one connection that asks"


def test_a_login_that_reads_the_oplog_but_not_every_database_is_told_so(
    server: Mongo, keeper: Steward
) -> None:
    app = application(server, keeper)
    roles = [{"role": "read", "db": name} for name in ("local", "config")]
    server.client.apps.command("grantRolesToUser", "app", roles=roles)

    app.backup(databases=("shop",))
    assert "dump.restricted" not in app.reporter.warnings()
    app.backup()
    assert "dump.restricted" in app.reporter.warnings()


def test_a_time_series_is_replaced_only_by_force(server: Mongo, keeper: Steward, programs: str) -> None:
    shop = server.client.shop
    shop.create_collection("visits", timeseries={"timeField": "at"}, expireAfterSeconds=10**9)
    shop.visits.insert_one({"at": datetime(2026, 1, 1, tzinfo=UTC)})
    saved = server.content()
    keeper.backup()
    shop.visits.insert_one({"at": datetime(2026, 2, 1, tzinfo=UTC)})

    with pytest.raises(Refused, match=r"cannot be kept for an undo: shop\.visits"):
        keeper.restore()
    keeper.restore(force=True)

    assert "time series shop.visits (DROPPED after the load)" in keeper.approval.plans[-1].gives_up
    assert server.content() == saved
    assert keeper.verify(programs=programs).result == "verified"


@pytest.mark.long
def test_tls_and_a_user_of_another_database_and_what_may_be_wrong_with_them(
    server: Mongo, keeper: Steward, folder: Path, tmp_path: Path
) -> None:
    roles = [{"role": role, "db": "admin"} for role in ("backup", "restore")]
    server.client.staff.command("createUser", "keeper", pwd=PASSWORD, roles=roles)
    server.client.staff.command("createUser", "reader", pwd=PASSWORD, roles=[{"role": "read", "db": "shop"}])
    (ca := tmp_path / "the CA & key.crt").write_bytes((folder / "server.crt").read_bytes())
    keeper.options |= {"db_host": "127.0.0.2", "db_ca": str(ca)}
    keeper.options |= {"db_user": "keeper", "auth_database": "staff"}
    saved = server.content()
    keeper.backup()
    damaged = damage(server)
    assert [one.verdict for one in checks(keeper.context(), CLUSTER)] == ["ok", "ok"]

    for wrong, cause, hint in (
        ({"auth_database": None}, "Authentication failed", "--auth-database"),
        ({"db_ca": str(make_certificate(tmp_path, "other"))}, "certificate", "--db-ca"),
        ({"db_port": 1}, "connection refused", "--db-host"),
    ):
        with pytest.raises(RunFailed, match=cause) as caught:
            keeper.restore(**wrong)
        assert hint in caught.value.hint
    with pytest.raises(Refused, match="not authorized to write to shop"):
        keeper.restore(db_user="reader")
    with pytest.raises(InvalidInput, match="needs a password"):
        keeper.restore(secret_file=None)
    assert server.content() == damaged

    keeper.restore(db_ca=None, db_tls="require")
    assert server.content() == saved
    keeper.backup(db_user="reader")
    assert "dump.oplog" in keeper.reporter.warnings()
    server.client.staff.command("dropAllUsersFromDatabase")
    keeper.via = HostRef(("env", "PATH=/usr/bin:/bin"))
    with pytest.raises(DependencyError, match="there is no mongodump in env PATH=/usr/bin:/bin"):
        keeper.backup()


@pytest.mark.long
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("act", ["restore", "undo"])
@pytest.mark.parametrize("owner", [False, True])
def test_after_a_death_at_any_command_undo_leads_to_the_old_data(
    server: Mongo, keeper: Steward, act: str, *, owner: bool
) -> None:
    keeper = application(server, keeper) if owner else keeper
    keeper.backup()
    saved, damaged, host = server.content(), damage(server), keeper.host
    step = sweeps.size(7 if owner else 3, 1)
    for at in itertools.count(6 + sweeps.dice().randrange(step), step):  # the commands before only read
        if act == "undo":
            keeper.restore()
        keeper.host = doomed = DyingHost(host, at, done=False)
        with contextlib.suppress(Death):
            getattr(keeper, act)()
        keeper.host = host
        if server.content() not in (saved, damaged):
            assert owner, at
            with pytest.raises(Refused, match="half restored"):
                keeper.backup()

        keeper.undo()

        assert server.content() == damaged, at
        assert not [name for name in server.names() if ".hasteward_new" in name]
        if not doomed.dead:
            break
    assert at > 9


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_after_kill_9_at_a_random_moment_the_restore_or_the_command_that_it_names_succeeds(
    server: Mongo, tmp_path: Path
) -> None:
    (tmp_path / "word").write_text(PASSWORD)
    (tmp_path / "word").chmod(0o600)
    where = (
        "-e",
        "standalone",
        "-n",
        "here",
        "-c",
        "shop-db",
        "--db-type",
        "mongo",
        "--db-host",
        "127.0.0.2",
    )
    where += ("--db-port", str(server.port), "--secret-file", str(tmp_path / "word"))
    saved, dice, command = server.content(), sweeps.dice(), ("restore", *where, "--yes", "--no-keep-old")
    with Hasteward.at(tmp_path, password="x", PATH=f"{TOOLS}:{PROGRAMS}:{os.environ['PATH']}") as tool:
        cheap_repository(tool.repository, "x")
        tool.told("backup", *where)
        begun = time.monotonic()
        tool.told(*command)
        span = time.monotonic() - begun
        for _ in range(sweeps.size(3, 20)):
            damaged = damage(server)
            tool.killed(*command, after=dice.uniform(0.4, 1.0) * span)
            if (again := tool(*command)).returncode:
                tool.told(*shlex.split(again.stderr.partition("next: hasteward ")[2]), "--yes")
                assert server.content() == damaged
                tool.told(*command)
            assert server.content() == saved


def test_what_a_dead_or_failed_load_has_left_is_dropped(server: Mongo, keeper: Steward) -> None:
    def die_after_the_load(_argv: Any) -> None:
        if staged(server):
            raise Death

    canaries: list[str] = []

    def has_cleaned_up() -> bool:
        present = [name for name in server.names() if name.startswith("shop.hasteward_new")]
        canaries.extend(name for name in present if name.endswith("_"))
        return bool(canaries) and canaries[0] not in present

    def create_late() -> None:
        """Do what the server does if it was slow with a command of the load."""
        server.client.shop[canaries[0].removeprefix("shop.") + "totals"].insert_one({})
        canaries.clear()

    snapshot = keeper.backup().snapshot
    saved, damaged, host = server.content(), damage(server), keeper.host
    before, archive = server.names(), keeper.repository.files[snapshot]
    keeper.repository.files[snapshot] = archive.replace(b"n_1", b"n_2")
    once(keeper, has_cleaned_up, create_late)
    with pytest.raises(Unproven, match="does not match its digest"):
        keeper.restore()
    assert (server.names(), canaries) == (before, [])
    keeper.repository.files[snapshot] = archive
    keeper.host = Watched(host, die_after_the_load)
    with pytest.raises(Death):
        keeper.restore()
    keeper.host = host
    assert server.content() == damaged

    keeper.restore()

    assert keeper.approval.plans[-1].steps[0].text == "drop what an unfinished restore was loading"
    assert server.content() == saved
    assert not [name for name in server.names() if ".hasteward_new" in name]


def test_half_a_swap_stops_backups_and_restores_until_it_is_undone(server: Mongo, keeper: Steward) -> None:
    keeper.backup()
    saved, damaged = server.content(), damage(server)

    def die() -> None:
        raise Death

    before_swap(server, keeper, lambda: obstruct(server, "totals"))
    once(keeper, lambda: "shop.later" not in server.names(), die)
    with pytest.raises(Death):
        keeper.restore()
    assert server.content() not in (saved, damaged)
    for run in (keeper.backup, keeper.restore):
        with pytest.raises(Refused, match="shop may be half restored"):
            run()
    with pytest.raises(Refused, match="shop may be half restored"):
        discard(engine(), keeper.context(), CLUSTER, Unwanted())
    before_swap(server, keeper, lambda: obstruct(server, "later"))
    with pytest.raises(RunFailed, match="the swap is half done") as caught:
        keeper.undo()
    assert caught.value.hint == "hasteward undo"

    keeper.undo()

    assert server.content() == damaged


def test_a_swap_that_fails_is_rolled_back(server: Mongo, keeper: Steward) -> None:
    keeper.backup()
    damaged = damage(server)

    def interfere() -> None:
        obstruct(server, "totals")
        server.client.shop.mine.insert_one({"_id": 1})
        damaged.update(server.content())

    before_swap(server, keeper, interfere)
    with pytest.raises(RunFailed, match="was rolled back"):
        keeper.restore()
    assert server.content() == damaged
    assert kept_data(keeper) == [("orders_2", "replaced")], "it was live for a moment"


def test_what_no_plan_has_named_is_neither_replaced_nor_dropped(server: Mongo, keeper: Steward) -> None:
    keeper.backup()
    shop = server.client.shop
    moments: list[Any] = [at_the_question, lambda _, act: once(keeper, lambda: staged(server), act)]
    for moment in moments:
        server.client.drop_database("shop")
        moment(keeper, lambda: shop.orders.insert_one({"_id": "by hand"}))
        with pytest.raises(Refused, match="somebody has created collections in shop"):
            keeper.restore()
        assert (server.names(), shop.orders.distinct("_id")) == (["shop.orders"], ["by hand"])

    at_the_question(keeper, lambda: shop.hasteward_new_ideas.insert_one({}))
    keeper.restore(keep_old=False)

    assert kept_data(keeper) == [("hasteward_new_ideas", "replaced")]


def test_a_database_that_is_dropped_during_the_load_is_not_called_restored(
    server: Mongo, keeper: Steward
) -> None:
    def drop() -> None:
        names = staged(server)
        server.client.drop_database("shop")
        for name in names:
            server.client.shop[name.removeprefix("shop.")].insert_one({"_id": "the last batch"})

    keeper.backup()
    once(keeper, lambda: staged(server), drop)

    with pytest.raises(RunFailed, match="has changed what was being loaded"):
        keeper.restore()
    assert server.names() == []


def test_a_running_restore_is_left_alone(server: Mongo, keeper: Steward, tmp_path: Path) -> None:
    keeper.backup()
    saved, other = server.content(), elsewhere(keeper, tmp_path)
    damage(server)

    def interfere() -> None:
        for run in (
            other.restore,
            other.backup,
            lambda: discard(engine(), other.context(), CLUSTER, Unwanted()),
        ):
            with pytest.raises(Refused, match=f"run {keeper.last} is working") as caught:
                run()
            assert caught.value.code == "lock.held"

    once(keeper, lambda: staged(server), interfere)
    keeper.restore()

    assert server.content() == saved
    assert [plan.title.split()[0] for plan in other.approval.plans] == ["discard"]


@pytest.mark.long
def test_a_lock_whose_holder_is_killed_is_taken_over(server: Mongo, keeper: Steward, tmp_path: Path) -> None:
    keeper.backup()
    saved, other = server.content(), elsewhere(keeper, tmp_path)
    damage(server)

    def take_over() -> None:
        children = Path("/proc/thread-self/children").read_text().split()
        (holder,) = (pid for pid in processes("hasteward-coprocess") if str(pid) in children)
        os.killpg(holder, signal.SIGKILL)
        other.restore()

    once(keeper, lambda: staged(server), take_over)
    with pytest.raises(RunFailed, match="nothing was swapped"):
        keeper.restore()

    assert (server.content(), staged(server)) == (saved, [])


def test_restores_are_in_the_order_of_the_journal(server: Mongo, keeper: Steward, tmp_path: Path) -> None:
    keeper.backup()
    other = elsewhere(keeper, tmp_path)
    at_the_question(keeper, other.restore)
    with pytest.raises(Refused, match="another run has worked"):
        keeper.restore()
    damaged = damage(server)
    keeper.restore()
    assert other.approval.plans[0].token == keeper.approval.plans[1].token != keeper.approval.plans[2].token

    keeper.undo()

    assert server.content() == damaged
    with pytest.raises(Refused, match="undone only if you name it"):
        keeper.undo()


@pytest.mark.long
def test_a_backup_and_an_undo_notice_the_runs_beside_them(
    server: Mongo, keeper: Steward, tmp_path: Path
) -> None:
    keeper.backup()
    saved, other = server.content(), elsewhere(keeper, tmp_path)

    at_the_question(keeper, other.restore)
    with pytest.raises(Refused, match="during the dump"):
        keeper.backup()
    at_the_question(keeper, lambda: discard(engine(), other.context(), CLUSTER, Unwanted()))
    with pytest.raises(Refused, match="were dropped"):
        keeper.undo()

    assert server.content() == saved


@pytest.mark.long
def test_in_a_container_with_little_memory_one_collection_is_loaded_at_a_time(
    server: Mongo, keeper: Steward, tmp_path: Path
) -> None:
    (meminfo := tmp_path / "meminfo").write_text("MemAvailable: 300000 kB\n")
    box = ("bwrap", "--dev-bind", "/", "/", "--ro-bind", str(meminfo), "/proc/meminfo")
    keeper.backup()
    saved, words = server.content(), list[str]()
    damage(server)
    keeper.via, keeper.host = HostRef((*box, *PREFIX, "container=bwrap")), Watched(keeper.host, words.extend)

    keeper.restore()

    assert "--numParallelCollections=1 --batchSize=100" in " ".join(words)
    assert server.content() == saved


def leave_as(release: str, server: Mongo, keeper: Steward, case: str) -> None:
    """Its restore has ended, or was interrupted. The backup had the document "saved", but not "later"."""
    recorded = Path(__file__).parents[3] / "compatibility" / release / "mongo.json"
    left = json_util.loads(recorded.read_text())[case]
    server.wipe()
    shop, journal = server.client.shop, json.dumps(left["journal"])
    for collection in left["collections"]:
        shop.create_collection(collection["name"], **collection["options"]).insert_many(
            collection["documents"]
        )
        if collection["uuid"]:
            (created,) = shop.list_collections(filter={"name": collection["name"]})
            journal = journal.replace(collection["uuid"], created["info"]["uuid"].hex())
    server.client.hasteward_journal.restores.insert_many(json.loads(journal))
    keeper.runs += 10


@pytest.mark.parametrize(
    ("release", "case"),
    [
        ("4866807c", "kept"),
        pytest.param("4866807c", "swapping", marks=pytest.mark.long),
        ("985aa077", "kept"),
        ("a798272d", "kept"),
    ],
)
def test_a_restore_of_a_release_is_undone_and_discarded(
    server: Mongo, keeper: Steward, release: str, case: str
) -> None:
    leave_as(release, server, keeper, case)

    keeper.undo()
    run = keeper.last
    discarded = discard(engine(), keeper.context(), CLUSTER, Unwanted()).removed

    assert {(data.run, data.size) for data in discarded} == {(run, len(bson.encode({"_id": "saved"})))}
    assert server.names() == ["shop.orders", "shop.totals"]
    assert [server.client.shop[name].distinct("_id") for name in ("orders", "totals")] == [
        ["later", "saved"]
    ] * 2


@pytest.mark.long
def test_a_database_that_is_loaded_by_hand_after_half_a_swap_stays(server: Mongo, keeper: Steward) -> None:
    leave_as("4866807c", server, keeper, "swapping")
    server.client.drop_database("shop")
    server.client.shop.orders.insert_one({"_id": "by hand"})

    assert "the earlier orders was dropped, and does not come back" in keeper.undo().undone
    assert server.client.shop.orders.distinct("_id") == ["by hand"]


@pytest.mark.long
def test_a_time_series_that_a_killed_restore_was_loading_is_the_users(server: Mongo, keeper: Steward) -> None:
    server.client.other.notes.insert_one({"_id": 1})
    keeper.backup()
    leave_as("4866807c", server, keeper, "loading")
    server.client.shop.visits.insert_one({"at": datetime(2026, 2, 1, tzinfo=UTC)})
    live = server.content()

    keeper.restore("other")
    keeper.undo()

    assert kept_data(keeper) == [("notes", "replaced"), ("shop", "incomplete")]
    assert keeper.backup().incomplete == ("shop",)
    discard(engine(), keeper.context(), CLUSTER, Unwanted(mark="shop"))
    assert (server.content(), kept_data(keeper)) == (live, [("notes", "replaced")])


@pytest.mark.long
def test_a_server_without_an_oplog_and_a_backup_of_an_earlier_version(tmp_path: Path, programs: str) -> None:
    with mongod(tmp_path) as port, connected(port) as client:
        server = Mongo(port, client)
        keeper = Steward(local(tmp_path / "locks"), HostRef(PREFIX), {"db_type": "mongo", "db_port": port})
        with pytest.raises(Refused, match="has no user collection"):
            keeper.backup()
        client.shop.orders.insert_many({"n": number} for number in range(100))
        saved = server.content()
        first = keeper.backup().snapshot
        assert "not a member of a replica set" in keeper.approval.plans[0].notes[0]
        words = [TOOLS / "mongodump", f"--port={port}", "--archive"]
        plain = subprocess.run(words, capture_output=True, check=True).stdout
        snapshot = save_as_0_1_0(keeper, plain)
        client.shop.orders.delete_many({})

        keeper.restore(snapshot=snapshot)

        assert server.content() == saved
        assert keeper.verify(programs=programs).result == "verified"
        client.shop.orders.update_one({"n": 7}, {"$set": {"n": -7}})
        client.shop.orders.create_index("n")
        inventories = [ArchiveInventory(Changes()), ArchiveInventory(Changes())]
        for inventory, one in zip(inventories, (first, keeper.backup().snapshot), strict=True):
            inventory.write(keeper.repository.files[one])
    assert sorted(differences(*(one.things() for one in inventories))) == [
        "documents of shop.orders: not the same",
        "index n_1 of shop.orders is not in the snapshot",
    ]


@pytest.mark.filterwarnings("error::pytest.PytestUnraisableExceptionWarning")
def test_an_inventory_on_a_full_disk_is_closed_quietly(
    server: Mongo, keeper: Steward, monkeypatch: pytest.MonkeyPatch
) -> None:
    archive = keeper.repository.files[keeper.backup().snapshot]
    monkeypatch.setattr(tempfile, "TemporaryFile", lambda: Path("/dev/full").open("w+b"))  # noqa: SIM115 - the inventory closes it
    inventory = ArchiveInventory(Changes())
    inventory.write(archive)

    with pytest.raises(OSError, match="No space"):
        inventory.things()
    del inventory


def test_an_archive_is_read_in_pieces_of_any_size_and_never_whole_if_it_is_cut(
    server: Mongo, keeper: Steward
) -> None:
    archive = keeper.repository.files[keeper.backup().snapshot]
    reader, writer, again = ArchiveReader(), ArchiveWriter(), b""
    for byte in archive:
        with pytest.raises(Unproven):
            reader.finish()
        again += b"".join(map(writer.encode, reader.feed(bytes([byte]))))
    reader.finish()
    assert again == archive


def test_a_selection_is_verified_restored_and_not_taken_for_the_whole(
    server: Mongo, keeper: Steward, programs: str
) -> None:
    client = server.client
    client.logs.lines.insert_one({"_id": 1})
    client.logs.hasteward_journal.insert_one({"not": "a record"})
    client.shop.create_collection("ticks", timeseries={"timeField": "at"})
    client.shop.ticks.insert_one({"at": datetime(2026, 1, 1, tzinfo=UTC)})
    whole = keeper.backup().snapshot
    with pytest.raises(InvalidInput, match="sees no database nope"):
        keeper.backup(databases=("nope",))

    part = keeper.backup(databases=("shop",), exclude_table_data=("shop.t*", "nope")).snapshot

    assert keeper.reporter.warnings() == ["dump.unmatched"]
    assert b"logs" not in keeper.repository.files[part]
    assert keeper.verify(programs=programs).result == "verified"
    keeper.restore("shop", snapshot=part, rename="copy")
    counts = [client.copy[name].count_documents({}) for name in ("orders", "first", "totals", "ticks")]
    assert counts == [3, 1, 0, 0]
    for name, cause in (("Logs", "logs exists"), ("a.b", "not a valid database name"), ("local", "reserved")):
        with pytest.raises(InvalidInput, match=cause):
            keeper.restore("shop", rename=name)
    keeper.approval.answer = False
    assert keeper.restore(force=True).snapshot == whole
    keeper.restore(snapshot=part, force=True)
    assert "shop.ticks, shop.totals" in str(keeper.approval.plans[-1])


def application(server: Mongo, keeper: Steward, role: str = "dbOwner") -> Steward:
    """The login of an application, which has this role in shop and nothing else."""
    server.client.apps.command("dropAllUsersFromDatabase")
    server.client.apps.command("createUser", "app", pwd=PASSWORD, roles=[{"role": role, "db": "shop"}])
    options = keeper.options | {"db_user": "app", "auth_database": "apps"}
    return replace(keeper, options=options, approval=Approval(), runs=500)


def test_a_database_that_the_login_no_longer_sees_is_a_gap_and_a_dropped_one_is_none(
    server: Mongo, keeper: Steward
) -> None:
    app, roles = application(server, keeper), [{"role": "read", "db": name} for name in ("hidden", "brief")]
    for role in roles:
        server.client[role["db"]].rows.insert_one({})
    server.client.apps.command("grantRolesToUser", "app", roles=roles)
    assert app.gaps() == {}

    server.client.apps.command("revokeRolesFromUser", "app", roles=roles[:1])
    server.client.drop_database("brief")

    assert list(app.gaps()) == [("dump.excluded", "hidden")]
    assert app.reporter.warnings().count("backup.dropped") == 1


def test_a_login_that_lists_more_than_it_reads_saves_the_rest(server: Mongo, keeper: Steward) -> None:
    app = application(server, keeper)
    server.client.secret.rows.insert_one({})
    server.client.apps.command("grantRolesToUser", "app", roles=[{"role": "clusterMonitor", "db": "admin"}])

    assert app.gaps(databases=("shop",)) == {}
    assert ("dump.excluded", "secret") in app.gaps()

    server.client.apps.command("grantRolesToUser", "app", roles=[{"role": "readAnyDatabase", "db": "admin"}])
    saved = server.content()
    assert app.gaps() == {}
    server.wipe()
    keeper.restore()
    assert server.content() == saved

    server.client.shop.orders.drop()
    assert (app.restore("shop").lacks, server.content()) == ((), saved)


def test_a_view_that_keeps_admin_out_of_the_backup_is_a_gap(server: Mongo, keeper: Steward) -> None:
    admin = server.client.admin
    admin.command("create", "recent", viewOn="orders", pipeline=[])
    try:
        assert list(keeper.gaps()) == [("dump.excluded", "admin")]
    finally:
        admin.recent.drop()
        admin["system.views"].drop()


def test_collections_in_admin_come_back_but_those_of_a_backup_agent_stay(
    server: Mongo, keeper: Steward
) -> None:
    admin = server.client.admin
    try:
        admin.pbmLock.insert_one({"_id": "old"})
        keeper.backup()
        assert keeper.restore().outcome.restored == ("shop",)
        admin.orders.insert_one({"_id": 1})
        keeper.backup()
        admin.orders.drop()
        admin.pbmLock.insert_one({"_id": "new"})

        keeper.restore(keep_old=False)

        assert [admin[name].count_documents({}) for name in ("orders", "pbmLock")] == [1, 2]
    finally:
        admin.orders.drop()
        admin.pbmLock.drop()


def test_nothing_expires_in_a_copy_until_the_printed_commands_are_run(server: Mongo, keeper: Steward) -> None:
    shop, copy, lasting = server.client.shop, server.client.copy, {"expireAfterSeconds": 10**9}
    shop.orders.create_index("at", **lasting)
    shop.totals.create_index("at", expireAfterSeconds=10**8)
    shop.create_collection("visits", timeseries={"timeField": "at"}, **lasting)

    def change_expiries(_: int) -> None:
        shop.command("collMod", "totals", index={"keyPattern": {"at": 1}, **lasting})
        shop.orders.create_index("sent", **lasting)
        shop.create_collection("empty", clusteredIndex={"key": {"_id": 1}, "unique": True}, **lasting)
        shop.later.create_index("at", **lasting)

    while_dumping(server, keeper, change_expiries)
    keeper.backup(exclude_table_data=("noise",))

    def expiries(database: Any) -> int:
        listed = [entry for entry in database.list_collections() if entry["type"] != "view"]
        listed = [entry for entry in listed if not entry["name"].startswith("system.")]
        definitions = [entry["options"] for entry in listed]
        for entry in listed:
            definitions += [
                index for index in database[entry["name"]].list_indexes() if "clustered" not in index
            ]
        return sum(definition.get("expireAfterSeconds") == 10**9 for definition in definitions)

    lines = keeper.restore("shop", rename="copy").outcome.switched_off

    assert (expiries(copy), len(lines), expiries(shop)) == (0, 6, 6)
    for line in lines:
        copy.command(json.loads(line.partition('db.getSiblingDB("copy").runCommand(')[2][:-1]))
    assert expiries(copy) == 6
    assert keeper.restore(force=True, keep_old=False).outcome.switched_off == ()
    assert expiries(shop) == 6


def test_a_member_whose_oplog_has_ended_hours_ago_is_stale(keeper: Steward) -> None:
    behind = datetime.now(UTC) - keeper.context().clock.now()
    keeper.runs += int(behind.total_seconds() / 60) + 10
    assert keeper.gaps() == {}
    keeper.runs += 120
    assert list(keeper.gaps()) == [("dump.stale", "lag")]


def test_the_owner_of_one_database_restores_and_undoes_by_copies(server: Mongo, keeper: Steward) -> None:
    app = application(server, keeper)
    server.client.shop.command("collMod", "totals", validator={"absent": {"$exists": True}})
    saved, names = server.content(), server.names()
    app.backup()
    assert app.reporter.warnings() == ["dump.oplog", "dump.restore_rights"]
    assert server.names() == names, "trying the rights creates nothing"
    damaged = damage(server)

    app.restore()

    assert server.content() == saved
    assert any("cannot rename collections" in note for note in app.approval.plans[-1].notes)
    assert kept_data(app) == [("later", "replaced"), ("orders", "replaced")]
    assert b"hasteward_" not in keeper.repository.files[keeper.backup().snapshot]
    app.undo()
    assert server.content() == damaged


def test_a_swap_by_copies_that_is_killed_stops_the_administrator_who_can_undo_it(
    server: Mongo, keeper: Steward
) -> None:
    def die() -> None:
        raise Death

    app = application(server, keeper)
    app.backup()
    damaged = damage(server)
    once(app, lambda: "shop.later" not in server.names(), die)
    with pytest.raises(Death):
        app.restore()
    with pytest.raises(Refused, match="shop may be half restored"):
        keeper.backup()
    server.client.copy.hasteward_journal.insert_many(server.client.shop.hasteward_journal.find())

    keeper.undo()

    assert (server.content(), staged(server)) == (damaged, [])
    assert keeper.backup().sections == 1, "the journal in a copy of the database does not count"


@pytest.mark.long
def test_a_killed_undo_by_copies_changes_nothing_once_a_kept_collection_is_gone(
    server: Mongo, keeper: Steward
) -> None:
    def die() -> None:
        raise Death

    app = application(server, keeper)
    app.backup()
    saved, _ = server.content(), damage(server)
    app.restore()
    names = server.names()
    once(app, lambda: server.names() != names, die)
    with pytest.raises(Death):
        app.undo()
    server.client.shop.drop_collection(next(name[5:] for name in names if name.endswith("Z_orders")))

    app.undo()

    assert (server.content(), kept_data(app)) == (saved, [("later", "replaced")])
    assert "is NOT undone" in app.approval.plans[-1].notes[-1]


@pytest.mark.long
def test_a_swap_by_copies_does_not_take_an_applications_collection_for_its_own(
    server: Mongo, keeper: Steward
) -> None:
    app, shop = application(server, keeper), server.client.shop
    shop.command("collMod", "totals", validator={"n": {"$exists": True}})
    app.backup()
    damaged = damage(server)
    once(app, lambda: "shop.later" not in server.names(), lambda: shop.totals.insert_one({}))

    with pytest.raises(RunFailed, match=r"half done.* created, renamed or dropped by others"):
        app.restore()

    app.undo()
    assert server.content() == damaged


@pytest.mark.long
def test_a_backup_does_not_wait_for_a_majority(keeper: Steward, tmp_path: Path) -> None:
    with (
        mongod(tmp_path, "--replSet=rs", "--setParameter=enableTestCommands=1") as port,
        connected(port, w=1) as client,
    ):
        client.admin.command(
            "replSetInitiate", {"_id": "rs", "members": [{"_id": 0, "host": f"127.0.0.1:{port}"}]}
        )
        while not client.admin.command("hello")["isWritablePrimary"]:
            time.sleep(0.1)
        client.admin.command("configureFailPoint", "disableSnapshotting", mode="alwaysOn")
        client.shop.orders.insert_one({})
        with pytest.raises(WTimeoutError):
            client.shop.orders.with_options(write_concern=WriteConcern("majority", 500)).insert_one({})

        assert keeper.backup(db_port=port, secret_file=None).sections == 1

    assert keeper.reporter.warnings() == []


def test_what_a_login_cannot_restore_is_named_and_left_out_by_force(server: Mongo, keeper: Steward) -> None:
    app, shop = application(server, keeper, "readWrite"), server.client.shop
    server.client.other.t.insert_one({"_id": 1})
    shop["system.js"].insert_one({"_id": "f", "value": bson.Code("function () {}")})
    shop.create_collection('-a "b" */.c', capped=True, size=4096, collation={"locale": "de"})
    shop.command("collMod", "totals", validator={"absent": {"$exists": True}})
    keeper.backup()
    saved = server.content()
    shop.orders.drop()
    shop["system.js"].delete_many({})
    damaged = server.content()
    assert "copies collections" in checks(app.context(), CLUSTER)[-1].what

    with pytest.raises(Refused, match=r"cannot restore database other; users and roles$"):
        app.restore()
    with pytest.raises(RunFailed, match="failed validation") as caught:
        app.restore("shop")
    assert (server.content(), kept_data(app), caught.value.hint[:7]) == (damaged, [], "--force")
    forced = app.restore(force=True, keep_old=False)

    saved["shop.totals"][0]["validationLevel"] = "off"
    assert (server.content(), kept_data(app)) == (saved, [])
    assert [lack.name for lack in forced.lacks] == [
        "database other",
        "users and roles",
        "the validation of shop.totals",
    ]


@pytest.mark.long
def test_restores_by_copies_are_undone_one_by_one_and_discarded(server: Mongo, keeper: Steward) -> None:
    app = application(server, keeper)
    server.client.shop.create_collection("visits", timeseries={"timeField": "at"})
    server.client.shop.visits.insert_one({"at": datetime(2026, 1, 1, tzinfo=UTC)})
    keeper.backup()
    damaged = damage(server)
    with pytest.raises(Refused, match=r"cannot restore the time series shop\.visits"):
        app.restore("shop")
    app.restore(force=True)
    first = app.last
    app.restore(force=True)
    with pytest.raises(Refused, match="no longer live"):
        app.undo(first)

    app.undo()
    app.undo(first)
    discard(engine(), app.context(), CLUSTER, Unwanted())

    assert (server.content(), kept_data(app)) == (damaged, [])


@pytest.mark.long
def test_an_owner_and_the_administrator_leave_each_others_restore_alone(
    server: Mongo, keeper: Steward, tmp_path: Path
) -> None:
    app = application(server, elsewhere(keeper, tmp_path))
    app.backup()
    saved, codes = server.content(), []

    def interfere(other: Steward) -> None:
        with pytest.raises(Refused) as caught:
            other.restore()
        codes.append(caught.value.code)

    once(keeper, lambda: staged(server), lambda: interfere(app))
    keeper.restore()
    once(app, lambda: staged(server), lambda: interfere(keeper))
    app.restore()

    assert (server.content(), codes) == (saved, ["restore.other_login", "lock.held"])


@pytest.mark.long
def test_members_are_tried_in_turn_and_a_certificate_logs_in(
    server: Mongo, keeper: Steward, folder: Path
) -> None:
    members = f"127.0.0.1:{free_port()},127.0.0.1:{server.port}"
    for host in (members, f"rs/{members}"):
        assert checks(keeper.context(db_host=host, db_port=None), CLUSTER)[0].verdict == "ok"
    with pytest.raises(InvalidInput, match="no URL, user or --db-port"):
        keeper.backup(db_host=f"mongodb://{members}", db_port=None)

    server.client["$external"].command("createUser", "CN=127.0.0.2", roles=[{"role": "root", "db": "admin"}])
    keeper.options |= {"db_host": "127.0.0.2", "secret_file": None, "auth_database": "$external"}
    keeper.via = HostRef((*PREFIX, f"SSL_CERT_FILE={folder}/server.crt"))  # the CAs of the system
    for cert, key in ((f"{folder}/server.pem", None), (f"{folder}/server.crt", f"{folder}/server.key")):
        found = checks(keeper.context(db_tls="verify", db_cert=cert, db_key=key), CLUSTER)
        assert [check.verdict for check in found] == ["ok", "ok"], found
    server.client["$external"].command("dropAllUsersFromDatabase")


@pytest.mark.long
def test_an_export_of_one_collection_loads_with_mongorestore(server: Mongo, tmp_path: Path) -> None:
    (tmp_path / "word").write_text(PASSWORD)
    (tmp_path / "word").chmod(0o600)
    where = ["-e", "standalone", "-n", "here", "-c", "db", "--db-type", "mongo", "--db-host", "127.0.0.2"]
    where += ["--db-port", str(server.port), "--secret-file", str(tmp_path / "word"), "--database", "shop"]
    saved, archive = server.content(), str(tmp_path / "archive")
    with Hasteward.at(tmp_path, password="x", PATH=f"{TOOLS}:{PROGRAMS}:{os.environ['PATH']}") as tool:
        cheap_repository(tool.repository, "x")
        tool.told("backup", *where)
        assert "no collection nope" in tool("export", *where, "--table", "nope", "-o", archive).stderr
        assert tool("export", *where, "--table", "orders", "-o", archive).returncode == 0
    server.wipe()

    login = [f"--port={server.port}", "--username=root", f"--password={PASSWORD}"]
    subprocess.run([TOOLS / "mongorestore", *login, f"--archive={archive}", "--oplogReplay"], check=True)

    assert server.content() == {"shop.orders": saved["shop.orders"]}


def test_ls_lists_the_collections_and_offers_only_their_database(keeper: Steward) -> None:
    keeper.backup(exclude_table_data=("totals",))

    listed = ls(keeper, "shop")

    assert (listed.entry.restore, listed.offers) == ({"database": ("shop",)}, ("database", "as"))
    assert [(item.name, item.kind, item.size, item.note, item.restore) for item in listed.entries] == [
        ("first", "view", None, "", None),
        ("orders", "collection", 63, "", None),
        ("totals", "collection", None, "saved without rows", None),
    ]


@pytest.mark.long
def test_two_clusters_share_a_server(server: Mongo, keeper: Steward) -> None:
    server.client.blog.posts.insert_one({"_id": 1})

    check_shared_server(keeper, "blog", "shop")


def test_undo_goes_back_to_before_a_restore_that_died_after_its_swap(server: Mongo, keeper: Steward) -> None:
    keeper.backup()
    damaged = damage(server)
    journal = server.client.hasteward_journal.restores

    def die() -> None:
        raise Death

    once(keeper, lambda: journal.find_one({"record": {"$regex": '"phase": "done"'}}), die)
    with pytest.raises(Death):
        keeper.restore()
    keeper.restore()

    assert len(keeper.undo().tries) == 1
    assert server.content() == damaged


def test_a_kept_collection_that_was_written_to_is_skipped(server: Mongo, keeper: Steward) -> None:
    keeper.backup()
    keeper.restore()
    (old,) = (name for name in server.client.shop.list_collection_names() if name.endswith("Z_orders"))
    server.client.shop[old].update_one({"_id": 0}, {"$set": {"n": 7}})

    assert list(keeper.discard().skipped) == [f"shop.{old}"]
    assert kept_data(keeper) == [("orders", "replaced")]


def test_a_lost_collection_is_named_and_a_renamed_one_is_not(server: Mongo, keeper: Steward) -> None:
    shop = server.client.shop
    shop.people.insert_many({"name": f"person {number}"} for number in range(300))
    shop.notes.insert_many({"text": f"note {number}"} for number in range(100))
    shop.totals.insert_one({})  # The archive has the last entry of the oplog, which would be a whole batch.
    keeper.backup()
    shop.people.rename("customers")
    shop.notes.drop()

    second = keeper.backup()
    shop.customers.delete_many({})
    (gap,) = keeper.backup().gaps

    assert (second.gaps, [loss.text for loss in second.losses]) == ((), ["collection notes in shop has gone"])
    assert [loss.name for loss in gap.losses] == ["customers"]
    assert gap.restores == [f"--snapshot {second.snapshot[:8]} --database shop"]


def test_a_collection_is_a_queue_by_its_ids_and_not_by_its_values(server: Mongo, keeper: Steward) -> None:
    queue, bank = server.client.queue, server.client.bank
    bank.accounts.insert_many({"_id": number, "balance": 0} for number in range(300))
    for night in range(2):
        queue.jobs.delete_many({})
        queue.jobs.insert_many({"night": night} for _ in range(300))
        bank.accounts.update_many({}, {"$inc": {"balance": 1}})
        bank.totals.insert_one({})  # The archive has the last entry of the oplog.
        keeper.backup()
    queue.jobs.delete_many({})
    bank.accounts.delete_many({})

    assert [loss.name for gap in keeper.backup().gaps for loss in gap.losses] == ["accounts"]

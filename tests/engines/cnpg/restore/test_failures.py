"""A failed restore leaves the live databases in place and reports what it left behind."""

# ruff: noqa: PYI034, PYI036 - the double of a context manager

from __future__ import annotations

import subprocess
import threading
import time
from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import pytest

from hasteward.domain.errors import HastewardError, Refused, RunFailed, Unproven
from hasteward.domain.plan import Plan
from hasteward.ports.context import RestoreOptions
from hasteward.ports.kubernetes import ApiUnavailable, PodRef, StreamBroken
from hasteward.streams.proof import Algorithm, new_digest
from hasteward_cnpg.plugin import plugin

from tests.engines.cnpg.support.cnpg_kit import (
    BIN,
    CLUSTER,
    LocalKubernetes,
    Server,
    Stored,
    StoredBytes,
    context_for,
    reporter_of,
    restore,
)

pytestmark = pytest.mark.servers

OURS = "SELECT datname FROM pg_database WHERE datname LIKE 'hasteward%' ORDER BY 1"


class Killed(BaseException):
    """Simulates SIGKILL: no further code runs, not even cleanup."""


@pytest.fixture
def source(small: Server, small_dump: Stored) -> Stored:
    small.psql("DELETE FROM t WHERE id = 1", "app")
    return small_dump


def rows(server: Server) -> str:
    return server.psql("SELECT id FROM t ORDER BY 1", "app").replace("\n", ",")


def word_in(argv: Sequence[str], word: str) -> bool:
    return any(word in part for part in argv)


def test_a_load_that_fails_leaves_everything_as_it_was(
    single: LocalKubernetes, small: Server, source: Stored
) -> None:
    small.psql("REASSIGN OWNED BY app TO postgres; DROP ROLE app", "app")
    bad = bytearray(source.data)
    position = bad.index(b"COPY public.t")
    bad[position : position + 4] = b"OOPS"

    with pytest.raises(RunFailed, match=r"load of database app.*OOPS"):
        restore(single, replace(source, data=bytes(bad)))

    assert rows(small) == "2"
    assert not small.psql(OURS)
    assert not small.psql("SELECT 1 FROM pg_roles WHERE rolname = 'app'"), "the role was taken back too"


@pytest.mark.parametrize(("autovacuum", "known"), [("on", "f"), ("off", "t")])
def test_statistics_are_gathered_where_the_server_does_not_do_it_by_itself(
    single: LocalKubernetes, small: Server, source: Stored, autovacuum: str, known: str
) -> None:
    """With autovacuum on it is left to the server; two rows are too few to have triggered it yet."""
    small.psql(f"ALTER SYSTEM SET autovacuum = {autovacuum}")
    try:
        small.psql("SELECT pg_reload_conf()")
        small.wait_for(f"SELECT current_setting('autovacuum') = '{autovacuum}'")
        restore(single, source)
    finally:
        small.psql("ALTER SYSTEM RESET autovacuum")
        small.psql("SELECT pg_reload_conf()")

    assert small.psql("SELECT count(*) > 0 FROM pg_stats WHERE tablename = 't'", "app") == known


def test_bytes_that_are_not_the_manifests_are_not_swapped_in(
    single: LocalKubernetes, small: Server, source: Stored
) -> None:
    bad = source.data.replace(b"two", b"owt")

    with pytest.raises(Unproven, match=r"the digest made in .* is not the one here"):
        restore(single, replace(source, data=bad))

    assert rows(small) == "2"
    assert not small.psql(OURS)


def test_other_numbers_of_objects_are_refused(single: LocalKubernetes, small: Server, source: Stored) -> None:
    source.manifest.catalog["databases"]["app"]["counts"]["tables"] = 9

    with pytest.raises(Unproven, match="tables: 1 instead of 9"):
        restore(single, source)

    assert rows(small) == "2"
    assert not small.psql(OURS)


def test_an_older_backup_whose_catalog_is_of_another_moment_is_restored_as_dumped(
    single: LocalKubernetes, small: Server, source: Stored
) -> None:
    """A migration after the dump has renamed the table and added others."""
    entry, rights = source.manifest.catalog["databases"]["app"], source.section_text("rights:app").encode()
    del entry["one_moment"]
    entry["counts"]["tables"] = 9
    later, digest = rights.replace(b"public.t ", b"public.u "), new_digest(Algorithm.SHA256)
    digest.update(later)
    sections = tuple(
        replace(one, algorithm=Algorithm.SHA256, digest=digest.hexdigest())
        if one.key == "rights:app"
        else one
        for one in source.manifest.sections
    )
    source = replace(source.changed(sections=sections), data=source.data.replace(rights, later))
    plans: list[Plan] = []
    context = replace(context_for(single), approve=lambda plan: plans.append(plan) is None)

    outcome = plugin.restore(context, CLUSTER, source, RestoreOptions())

    assert rows(small) == "1,2"
    assert any("(tables: 1 in the dump, 9 in its catalog)" in note for note in plans[0].notes)
    assert outcome.checks[0] == (
        'app: differs from the catalog of the backup: relation "public.u" does not exist;'
        " tables: 1 instead of 9"
    )


def test_numbers_that_were_not_recorded_are_not_compared(
    single: LocalKubernetes, small: Server, source: Stored
) -> None:
    source.manifest.catalog["databases"]["app"]["counts"] = None

    outcome = restore(single, source)

    assert rows(small) == "1,2"
    assert "app: the dump has no object counts to compare" in outcome.checks


def test_ctrl_c_in_the_load_takes_the_new_database_away(
    single: LocalKubernetes, small: Server, source: Stored, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fed(section: Any) -> Iterator[memoryview]:
        yield memoryview(b"CREATE TABLE half (id int);\n")
        raise KeyboardInterrupt

    monkeypatch.setattr(StoredBytes, "fed", fed)

    with pytest.raises(KeyboardInterrupt):
        restore(single, source)

    assert rows(small) == "2"
    assert not small.psql(OURS)


@pytest.mark.parametrize("word", ["extensions", "create", "swap"])
def test_killed_and_run_again(single: LocalKubernetes, small: Server, source: Stored, word: str) -> None:
    def kill(verb: str, what: str, argv: Sequence[str]) -> None:
        if killed or (verb == "exec" and hits(argv)):
            killed.append(True)
            raise Killed

    def hits(argv: Sequence[str]) -> bool:
        match word:
            case "swap":
                return "swap" in argv
            case "create":
                return word_in(argv, "dbname='hasteward_new") and word_in(argv, "synchronous_commit=off")
            case _:
                is_load_or_probe = word_in(argv, "synchronous_commit=off") or "SELECT 1" in argv
                return word_in(argv, "dbname='hasteward_new") and not is_load_or_probe

    killed: list[bool] = []
    single.faults.append(kill)
    with pytest.raises(Killed):
        restore(single, source)
    assert small.psql(OURS) == "hasteward_new_20260821T090221Z_1"
    assert rows(small) == "2"

    single.faults.clear()
    restore(single, source, "run3", keep_old=False)

    assert rows(small) == "1,2"
    assert not small.psql(OURS)


def test_a_lost_answer_to_the_swap_is_looked_up(
    single: LocalKubernetes, small: Server, source: Stored
) -> None:
    """The COMMIT succeeded but the status was lost; rereading the database names shows the outcome."""
    cut_after(single, "swap")

    outcome = restore(single, source)

    assert outcome.restored == ("app",)
    assert rows(small) == "1,2"


def cut_after(api: LocalKubernetes, word: str) -> None:
    """Let the command finish, but drop the connection before its result."""
    plain = api.exec

    def cut(pod: PodRef, argv: Sequence[str], **how: Any) -> Any:
        manager = plain(pod, argv, **how)
        if word not in argv:
            return manager
        return LostResult(manager)

    api.exec = cut  # type: ignore[method-assign]


class LostResult:
    """An exec whose answer never arrives."""

    def __init__(self, manager: Any) -> None:
        self._manager = manager

    def __enter__(self) -> LostResult:
        self._stream = self._manager.__enter__()
        return self

    def __exit__(self, *error: Any) -> None:
        self._manager.__exit__(None, None, None)

    def send(self, data: bytes) -> bool:
        return bool(self._stream.send(data))

    def finish_input(self) -> None:
        self._stream.finish_input()

    def receive(self) -> Any:
        while self._stream.receive() is not None:
            pass
        raise StreamBroken("the connection was lost")


@pytest.mark.parametrize("free", [False, True])
def test_an_unreachable_primary_after_the_swap_is_said_to_be_unknown(
    single: LocalKubernetes, small: Server, source: Stored, free: bool
) -> None:
    """The hint names a sign to look for, also for a database that was loaded under its own `free` name."""
    gone: list[bool] = []
    if free:
        small.psql("DROP DATABASE app")

    def lose(verb: str, what: str, argv: Sequence[str]) -> None:
        if gone or "swap" in argv:
            gone.append(True)
            raise ApiUnavailable("the API server is away")

    single.faults.append(lose)
    context = context_for(single, run="run2", minute=2)
    context = replace(context, clock=InstantClock())

    with pytest.raises(RunFailed, match="either all of them are restored, or none") as caught:
        plugin.restore(context, CLUSTER, source, RestoreOptions())

    assert caught.value.code == "restore.unknown"
    assert "kubectl exec -n db pg-1" in caught.value.hint
    if free:
        assert caught.value.hint.endswith("""(if the description of app has "role": "new", it was not)""")
        assert '"role": "new"' in small.psql("\\l+ app")
    else:
        assert caught.value.hint.endswith(f"(if database {small.psql(OURS)} exists, it was not)")
    single.faults.clear()
    restore(single, source, "run3", keep_old=False)
    assert rows(small) == "1,2"


class InstantClock:
    """A clock that does not wait."""

    def now(self) -> datetime:
        return datetime.now(UTC)

    def monotonic(self) -> float:
        return time.monotonic()

    def sleep(self, seconds: float) -> None:
        """Return at once."""


def test_clients_that_reconnect_at_once_do_not_stop_the_swap(
    single: LocalKubernetes, small: Server, source: Stored
) -> None:
    """Each client stays connected, and reconnects as soon as it is terminated."""
    stop = threading.Event()

    def guest() -> None:
        argv = [str(BIN / "psql"), "-Xq", "-h", str(small.folder), "-U", "postgres", "app", "-c"]
        while not stop.is_set():
            subprocess.run(
                [*argv, "SELECT pg_sleep(20)"],
                env={"PGAPPNAME": "guest", "PGPORT": str(small.port), "LC_ALL": "C"},
                capture_output=True,
                check=False,
            )

    guests = [threading.Thread(target=guest) for _ in range(6)]
    for thread in guests:
        thread.start()
    try:
        small.wait_for("SELECT count(*) = 6 FROM pg_stat_activity WHERE application_name = 'guest'")
        outcome = restore(single, source)
    finally:
        stop.set()
        small.psql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'guest'")
        for thread in guests:
            while thread.is_alive():
                small.psql(
                    "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'guest'"
                )
                thread.join(0.1)

    assert outcome.restored == ("app",)
    assert rows(small) == "1,2"


def test_a_switchover_during_the_load_stops_before_the_swap(
    single: LocalKubernetes, small: Server, source: Stored
) -> None:
    def switch(verb: str, what: str, argv: Sequence[str]) -> None:
        if word_in(argv, "synchronous_commit=off"):
            single.cluster["status"]["targetPrimary"] = "pg-2"

    single.faults.append(switch)

    with pytest.raises(RunFailed, match="the cluster changed during the restore"):
        restore(single, source)

    assert rows(small) == "2"
    assert not small.psql(OURS)


def test_a_database_that_was_replaced_meanwhile_is_not_swapped(
    single: LocalKubernetes, small: Server, source: Stored
) -> None:
    def replace_it(verb: str, what: str, argv: Sequence[str]) -> None:
        if "swap" in argv and not small.psql("SELECT 1 FROM pg_database WHERE datname = 'mine'"):
            small.psql("ALTER DATABASE app RENAME TO mine; CREATE DATABASE app")

    single.faults.append(replace_it)

    with pytest.raises(RunFailed, match="replaced meanwhile"):
        restore(single, source)

    assert small.psql(OURS) == ""


def test_a_lost_lease_stops_the_swap(single: LocalKubernetes, small: Server, source: Stored) -> None:
    def lost() -> None:
        raise Refused("another run holds the Lease")

    context = replace(context_for(single, run="run2", minute=2), check_lease=lost)

    with pytest.raises(HastewardError, match="Lease"):
        plugin.restore(context, CLUSTER, source, RestoreOptions())

    assert rows(small) == "2"
    assert not small.psql(OURS)


def test_a_replica_that_lags_is_a_warning(api: LocalKubernetes, small: Server, source: Stored) -> None:
    replica = api.servers["pg-2"]
    replica.wait_for("SELECT true FROM pg_database WHERE datname = 'app'")
    paused: list[bool] = []

    def pause(verb: str, what: str, argv: Sequence[str]) -> None:
        if "swap" in argv and not paused:
            paused.append(True)
            replica.psql("SELECT pg_wal_replay_pause()")

    class Leaping(InstantClock):
        passed = 0.0

        def monotonic(self) -> float:
            self.passed += 30
            return self.passed

    api.faults.append(pause)
    context = replace(context_for(api, run="run2", minute=2), clock=Leaping())
    try:
        outcome = plugin.restore(context, CLUSTER, source, RestoreOptions())
    finally:
        replica.psql("SELECT pg_wal_replay_resume()")

    assert outcome.restored == ("app",)
    assert "restore.standbys" in reporter_of(context).warnings()
    assert "pg-2 had not replayed" in outcome.checks[-1]

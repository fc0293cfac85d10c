"""The queries that accompany a dump are verified like its streams."""

from __future__ import annotations

import importlib
from collections.abc import Callable, Sequence
from typing import Any

import pytest

from hasteward.domain.errors import HastewardError, RunFailed, Unproven
from hasteward.domain.reading import Known
from hasteward.ports.context import DumpOptions
from hasteward_cnpg.plugin import plugin

from tests.engines.cnpg.support.cnpg_kit import (
    CLUSTER,
    LocalKubernetes,
    MemorySink,
    Server,
    Stored,
    caught_up,
    context_for,
    objects_for,
    plan_of,
    reporter_of,
)

pytestmark = pytest.mark.servers
GIB = 1024**3
Dump = Callable[..., Stored]


def dumping(argv: Sequence[str]) -> bool:
    return "pg_dump" in argv and "dbname='app'" in argv


@pytest.mark.parametrize(
    ("script", "error", "code"),
    [
        ("echo no room >&2; exit 3", RunFailed, "dump.failed"),
        ("exit 0", Unproven, "proof.empty"),
        ("echo CREATE DATABASE app", Unproven, "proof.end_marker"),
    ],
)
def test_a_sound_catalog_does_not_hide_that_pg_dump_has_failed(
    single: LocalKubernetes, small: Server, dump: Dump, script: str, error: type[HastewardError], code: str
) -> None:
    def broken(_: Any, argv: Sequence[str]) -> Sequence[str]:
        if not dumping(argv):
            return argv
        at = argv.index("pg_dump")
        return [*argv[:at], "sh", "-c", script]

    single.rewrites.append(broken)

    with pytest.raises(error, match="the dump of database app") as caught:
        dump(single)
    assert caught.value.code == code


def test_the_memory_that_a_dump_may_use_binds_pg_dump(
    single: LocalKubernetes, small: Server, dump: Dump, monkeypatch: pytest.MonkeyPatch
) -> None:
    choosing = importlib.import_module("hasteward_cnpg.dump.choose")
    monkeypatch.setattr(choosing, "free_memory", lambda *_: Known(8 * GIB, "cgroup"))

    def limit(_: Any, argv: Sequence[str]) -> Sequence[str]:
        if not dumping(argv):
            return argv
        at = argv.index("pg_dump")
        return [*argv[:at], "sh", "-c", 'ulimit -v; exec "$@"', "sh", *argv[at:]]

    single.rewrites.append(limit)

    text = dump(single).section_text("database:app")

    assert text.splitlines()[0] == str(4 * GIB // 1024)
    assert "dump complete" in text


def planned(api: LocalKubernetes, instance: int | None = None) -> tuple[str, list[str]]:
    """Where the dump would come from and why, and the warnings."""
    context = context_for(api, approve=False)
    plugin.dump(context, CLUSTER, MemorySink(), DumpOptions(instance))
    return plan_of(context).steps[0].text.partition(" from ")[2], reporter_of(context).warnings()


@pytest.mark.parametrize(
    ("hold", "release", "why"),
    [
        ("SELECT pg_wal_replay_pause()", "SELECT pg_wal_replay_resume()", "has paused its replay"),
        (
            "ALTER SYSTEM SET recovery_min_apply_delay = '8h'; SELECT pg_reload_conf()",
            "ALTER SYSTEM RESET recovery_min_apply_delay; SELECT pg_reload_conf()",
            "delays its replay by 8h",
        ),
    ],
    ids=["paused", "delayed"],
)
def test_a_replica_that_holds_back_its_replay_is_dumped_only_on_request_and_with_a_warning(
    api: LocalKubernetes, hold: str, release: str, why: str
) -> None:
    assert planned(api) == ("pg-2 (a replica that streams without lag)", [])
    api.servers["pg-2"].psql(hold)
    try:
        assert planned(api) == (f"pg-1 (the primary: no suitable replica (pg-2 {why}))", [])
        assert planned(api, 2) == ("pg-2 (requested with -i)", ["dump.stale"])
    finally:
        api.servers["pg-2"].psql(release)


def test_a_designated_primary_is_called_so_and_warned_of_if_it_does_not_stream(
    api: LocalKubernetes, fresh: Server
) -> None:
    api.servers = {"pg-1": api.servers["pg-2"]}
    api.objects = objects_for(["pg-1"], "pg-1")
    api.cluster["spec"]["replica"] = {"enabled": True, "source": "origin"}
    chosen = "pg-1 (the designated primary of a replica cluster)"
    assert planned(api) == (chosen, [])

    fresh.stop()
    (fresh.data / "standby.signal").touch()
    api.servers = {"pg-1": fresh.start()}
    assert planned(api) == (chosen, ["dump.stale"])

    api.cluster["spec"]["externalClusters"] = [{"name": "origin", "plugin": {"name": "archive"}}]
    assert planned(api) == (chosen, []), "an archive feeds it"


class RestartableSink(MemorySink):
    def restart(self, _without: Sequence[str], _changing: Sequence[str]) -> None:
        self.data.clear()


@pytest.mark.parametrize(
    ("damaged", "without_rows", "warning"),
    [
        (["pg-2"], None, "dump.damaged_member"),
        (["pg-1", "pg-2"], {"app": ["public.orders"]}, "dump.unread_table"),
    ],
)
def test_a_table_that_the_replica_cannot_read_is_tried_on_the_primary(
    api: LocalKubernetes,
    pair: dict[str, Server],
    small: Server,
    damaged: list[str],
    without_rows: object,
    warning: str,
) -> None:
    small.psql("CREATE TABLE orders AS SELECT 'the only order'", "app")
    file = small.psql("SELECT pg_relation_filepath('orders')", "app")
    caught_up(pair)
    for member in damaged:
        with (pair[member].data / file).open("ab") as pages:
            pages.write(b"\xff" * 8192)
    context, sink = context_for(api), RestartableSink()

    proof = plugin.dump(context, CLUSTER, sink, DumpOptions())

    assert (proof.member, proof.catalog.get("without_rows")) == ("pg-1", without_rows)
    assert (b"the only order" in sink.data) is (without_rows is None)
    assert sum(section.length for section in proof.sections) == len(sink.data)
    assert set(reporter_of(context).warnings()) == {"dump.again", warning}

"""`hasteward undo` of a restore: the last one or an earlier run, with its confirmation and its answer."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest
from toy_cli import Entry

from hasteward import RestoreOutcome, hookimpl
from hasteward.domain.capability import Capability
from hasteward.domain.errors import Refused
from hasteward.hookspecs import ENGINE_GROUP
from hasteward_testing.toy.engine import ToyEngine

CLUSTER = ("-e", "toy", "-n", "db", "-c", "box")
STORE = ("--backups-path", "/nowhere/store")


@pytest.fixture
def restored(cli: Any) -> str:
    """The run of a restore that has kept what it replaced."""
    assert cli("backup", *CLUSTER, *STORE).code == 0
    return restore(cli)


def restore(cli: Any) -> str:
    """Restore the latest backup; the run that has kept what it replaced."""
    done = cli("restore", *CLUSTER, *STORE, "--yes", "--output", "json")
    assert done.code == 0
    run: str = done.envelope["runId"]
    return run


class Filling(ToyEngine):
    @hookimpl
    def restore(self, context: Any, cluster: Any, source: Any, options: Any) -> RestoreOutcome:
        return replace(super().restore(context, cluster, source, options), in_place=True)


class WithoutPutBack(ToyEngine):
    put_back = None  # type: ignore[assignment]


def test_an_engine_without_undo_says_so_before_it_connects(cli: Any) -> None:
    cli.entries[0] = Entry("toy", ENGINE_GROUP, WithoutPutBack(lacks=(Capability.HEAL,)))

    done = cli("undo", *CLUSTER)

    assert (done.code, cli.connected) == (3, 0)
    assert "engine toy does not support undo" in done.err


def test_an_engine_that_undoes_only_repairs_says_so(cli: Any) -> None:
    cli.entries[0] = Entry("toy", ENGINE_GROUP, WithoutPutBack())

    done = cli("undo", *CLUSTER)

    assert done.code == 0
    assert "engine toy undoes only repairs, not restores" in done.err


def test_no_undo_is_suggested_for_a_database_that_was_filled_in_place(cli: Any) -> None:
    cli.entries[0] = Entry("toy", ENGINE_GROUP, Filling())
    cli("backup", *CLUSTER, *STORE)

    done = cli("restore", *CLUSTER, *STORE, "--database", "box", "--as", "spare", "--output", "json")

    assert (done.code, done.data["undo"]) == (0, "")


def test_a_restore_names_the_command_that_undoes_it(cli: Any, restored: str) -> None:
    there = (*CLUSTER, *STORE, "--context", "a place", "--yes")

    said = cli("restore", *there).out
    undo = f"hasteward undo {cli.toy.contexts[-1].run.id} -e toy -c box -n db --context 'a place'"
    assert f"Undo it: {undo}\n" in said

    assert cli("restore", *there, "--output", "json").data["undo"].endswith("--context 'a place'")
    assert cli("restore", *there, "--no-keep-old", "--output", "json").data["undo"] == ""


def test_the_last_restore_is_undone_when_no_repair_is_unfinished(cli: Any, restored: str) -> None:
    done = cli("undo", *CLUSTER, "--yes", "--output", "json")

    assert done.code == 0
    del done.data["plan"]
    assert {**done.data, "plan": None} == {
        "untriaged": False,
        "tries": [],
        "further": "",
        "lacks": [],
        "cluster": {"engine": "toy", "namespace": "db", "name": "box"},
        "run": restored,
        "undone": ["box is what it was before"],
        "kept": [f"kept.{done.envelope['runId']}.undo"],
        "dryRun": False,
        "plan": None,
    }
    again = restore(cli)
    said = cli("undo", again, *CLUSTER, "--yes").out
    assert f"Undone: all changes of run {again}\n  box is what it was before\n" in said
    assert "  kept: kept." in said


def test_it_must_be_confirmed_and_a_dry_run_shows_the_plan(cli: Any, restored: str) -> None:
    refused = cli("undo", *CLUSTER, "--output", "json")
    assert (refused.code, refused.envelope["errors"][0]["code"]) == (21, "gate.yes")
    dry = cli("undo", *CLUSTER, "--dry-run")
    assert (dry.code, "Plan: undo the restore of run " in dry.out) == (0, True)


def test_the_command_that_confirms_it_is_about_the_same_run(cli: Any, restored: str) -> None:
    assert f"hasteward undo {restored} --engine toy" in cli("undo", restored, *CLUSTER).err


def test_it_takes_the_lease_and_releases_it(cli: Any, restored: str) -> None:
    cli.kubernetes.writes.clear()
    cli("undo", *CLUSTER, "--yes")
    assert [what for what in cli.kubernetes.writes if "hasteward-toy-box" in str(what)]


def test_an_engine_that_only_restores_can_undo_too(cli: Any) -> None:
    cli.toy.lacks = (Capability.TRIAGE, Capability.PLAN, Capability.HEAL)
    cli.machine.servers.primary["kept.feed.restore"] = b"what was live before"

    done = cli("undo", *CLUSTER, "--yes")

    assert (done.code, "run feed" in done.out) == (0, True)
    assert "hasteward triage" not in done.out


def test_a_run_that_kept_nothing_cannot_be_undone(cli: Any, restored: str) -> None:
    assert cli("undo", "beef", *CLUSTER, "--yes").code == 21


def test_the_right_to_restore_is_enough_to_undo_a_restore(cli: Any, restored: str) -> None:
    """The undo command that a restore prints must not require the permissions of a repair."""
    cli.kubernetes.denied = {("get", "configmaps"), ("create", "configmaps"), ("delete", "configmaps")}

    done = cli("undo", restored, *CLUSTER, "--yes")

    assert (done.code, f"Undone: all changes of run {restored}" in done.out) == (0, True)


def test_an_engine_that_cannot_tell_is_not_reported_as_having_nothing_to_undo(
    cli: Any, restored: str
) -> None:
    @hookimpl
    def gate(context: Any, cluster: Any, run: str) -> Any:
        raise Refused("pg-2 is fenced", hint="hasteward triage", code="restore.fenced")

    cli.toy.put_back = gate

    done = cli("undo", *CLUSTER, "--yes")

    assert done.code == 21
    assert "error: cannot tell whether there is a restore to undo: pg-2 is fenced" in done.err
    assert "nothing to undo" not in done.out

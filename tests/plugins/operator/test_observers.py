"""What a plugin learns of the runs of the operator and of a claim's Job."""

from __future__ import annotations

from contextlib import closing
from datetime import UTC, datetime
from importlib.metadata import EntryPoint
from typing import Any

import pytest
from toy_cli import Entry

import hasteward as hw
from hasteward.app import front
from hasteward.domain.snapshots.listing import SnapshotFilter
from hasteward.hookspecs import PLUGIN_GROUP
from hasteward_commands.copy.request import CopyRequest
from hasteward_commands.prune.request import PruneRequest
from hasteward_monitoring.scheduling.tasks import Task, TaskKind
from hasteward_operator.claims.messages import Order
from hasteward_operator.runners.job_body import JobSettings
from hasteward_operator.runners.task_records import HistoryLimits
from hasteward_operator.runners.threads import InsideRunner
from hasteward_operator.serve import ServeRequest, _Operator
from hasteward_operator.task_commands import TaskCommands

STORE = hw.RepositoryRequest("/on/a/claim", front.PasswordText("sesame"))
BOX = {"engine": "toy", "namespace": "db", "cluster": "box"}


class Freeze:
    @hw.hookimpl
    def options(self) -> tuple[hw.OptionSpec, ...]:
        return (hw.OptionSpec("frozen", "A cluster to leave alone."),)

    @hw.hookimpl
    def before_run(self, run: hw.RunInfo) -> None:
        raise hw.Refused(f"{run.engine}/{run.namespace}/{run.cluster}", hint="wait", code="freeze.on")

    @hw.hookimpl
    def run_finished(self) -> None:
        raise hw.RunFailed("the audit log is full")


@pytest.fixture(autouse=True)
def freeze(cli: Any) -> None:
    cli.entries.append(Entry("freeze", PLUGIN_GROUP, Freeze()))


@pytest.mark.parametrize(
    "asked", [PruneRequest(STORE, **BOX), CopyRequest(STORE, (STORE,), SnapshotFilter(**BOX))]
)
def test_in_the_job_of_a_claim_it_learns_whose_backups_are_meant(cli: Any, asked: Any) -> None:
    order = Order(asked, "0" * 16, asked.command, front.Confirmation(), ())

    assert front.run(order, world=cli.world).error.message == "toy/db/box"


def test_the_prune_of_all_namespaces_names_none(cli: Any) -> None:
    task = Task(TaskKind.PRUNE, datetime.now(UTC), None, "near")
    work = TaskCommands(cli.world.plugins()).describe(task, None, None)

    assert front.run(work, world=cli.world).error.message == "//"


def test_the_operator_warns_of_an_option_that_its_jobs_do_not_get(
    cli: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It has no image for them, and so ends at once."""
    assert "do not get" not in cli("serve").err
    monkeypatch.setenv("HASTEWARD_PRE_HOOK", "true")

    assert "the Jobs do not get pre_hook" in cli("serve").err
    assert "do not get" not in cli("serve", "--job-secret=options").err


def test_a_job_gets_the_options_that_the_operator_has(cli: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HASTEWARD_FROZEN", "box")
    run = hw.Execution("serve", cli.world, front.Confirmation())
    with closing(_Operator(ServeRequest(JobSettings("db", "image")), run)) as operator:
        prune, stats = (
            operator._requests.command(Task(kind, datetime.now(UTC), None, "near"), None, None)
            for kind in (TaskKind.PRUNE, TaskKind.STATS)
        )

    assert "--frozen=box" in prune
    assert "--frozen=box" not in stats  # it is not observed, and would refuse the flag


def test_the_operator_names_a_broken_plugin_and_refuses_a_wrong_notice(
    cli: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    cli.entries.append(EntryPoint("audit", "not_installed", PLUGIN_GROUP))
    assert "the plugin audit cannot be loaded" in cli("serve").err

    monkeypatch.setenv("HASTEWARD_PING_URL", "nowhere")
    assert "ping" in cli("serve").err.partition("error:")[2]


def test_an_observer_that_fails_inside_the_operator_is_logged(cli: Any) -> None:
    task, log = Task(TaskKind.PRUNE, datetime.now(UTC), None, "near"), []
    requests, limits = TaskCommands(cli.world.plugins()), HistoryLimits()
    runner = InsideRunner(
        cli.kubernetes, requests, cli.world, namespace="db", limits=limits, notify=list, log=log.append
    )

    runner.start(task, None, None)
    runner.close()

    assert [warning.text for warning in log] == [f"{task.name}: freeze: run_finished: the audit log is full"]

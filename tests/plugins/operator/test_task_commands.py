"""The request of a task is the same as that of its command."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import pytest

from hasteward.app.world import World
from hasteward.cli.parsing import parser
from hasteward.cli.session import Session
from hasteward.config.resolve import resolve
from hasteward.domain.capability import EngineInfo
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.option import Kind as OptionKind
from hasteward.domain.option import OptionSpec
from hasteward.domain.snapshots.selection import Selection
from hasteward.hookspecs import hookimpl
from hasteward.plugins import Plugins, load
from hasteward.ports.discovery import FoundCluster
from hasteward.ports.request import ClusterRequest
from hasteward_monitoring.scheduling.schedule import Schedule
from hasteward_monitoring.scheduling.tasks import Task, TaskKind
from hasteward_operator.objects.models import DatabaseRestoreSpec
from hasteward_operator.policies.kinds import REPOSITORIES
from hasteward_operator.policies.rules import ClusterPolicy
from hasteward_operator.task_commands import TaskCommands
from hasteward_testing.entry import FakeEntryPoint
from hasteward_testing.kubernetes import FakeKubernetes
from hasteward_testing.toy.engine import ToyEngine

NOON = datetime(2026, 3, 1, 12, tzinfo=UTC)
BOX = ClusterRef("toy", "db", "box")
POLICY = ClusterPolicy("default", verify_namespace="drills", heal_seconds=900, delete_seconds=450)
ODD = "--yes; $(reboot) 'é\n"


class Opted(ToyEngine):
    """An engine with an option of each kind."""

    @hookimpl
    def info(self) -> EngineInfo:
        return replace(super().info(), ignores=frozenset({"delete_timeout"}))

    @hookimpl
    def options(self) -> tuple[OptionSpec, ...]:
        return (
            OptionSpec("box_color", "Its colour.", default="red"),
            OptionSpec("box_key", "Opens it.", secret=True),
            OptionSpec("box_open", "Is it?", OptionKind.BOOLEAN, default=False),
            OptionSpec("box_things", "What is in it.", OptionKind.LIST),
            OptionSpec("box_wrap", "How to wrap it.", OptionKind.COMMAND),
        )


@pytest.fixture
def plugins() -> Plugins:
    return load([FakeEntryPoint("toy", Opted())])


def session_of(command: tuple[str, ...], plugins: Plugins) -> tuple[Session, Any]:
    """Parse a command, and return its session and its request."""
    invocation = parser.parse(list(command[1:]), lambda: plugins)
    assert isinstance(invocation, parser.Invocation)
    settings = resolve(invocation.settings, invocation.given, {}, invocation.known, invocation.engines)
    world = World(
        entry_points=lambda: [FakeEntryPoint("toy", Opted())],
        kubernetes=lambda _: declaring("near", "far"),
        namespace_of=lambda _: "",
    )
    session = Session(invocation.command, settings, arguments=invocation.arguments, world=world)
    return session, invocation.verb.work(session).request


def declaring(*names: str) -> FakeKubernetes:
    """An API server with these BackupRepositories."""
    api = FakeKubernetes()
    for name in names:
        secret = {"name": name, "namespace": "vault"}
        spec = {"restic": {"repository": f"/mnt/{name}", "passwordSecretRef": secret}}
        api.add(REPOSITORIES, {"metadata": {"name": name}, "spec": spec})
    return api


def _comparable(request: Any) -> Any:
    """Remove what may differ: the flags for messages, and engine options from the environment."""
    if getattr(request, "by_policy", None):
        request = replace(request, by_policy=True, by_hand=replace(request.by_hand, search=None))
    cluster = getattr(request, "cluster", None)
    if isinstance(cluster, ClusterRequest):
        request = replace(request, cluster=replace(cluster, flags=()))
    return replace(request, flags=None) if hasattr(request, "flags") else request


@pytest.mark.parametrize(
    "task",
    [
        Task(TaskKind.BACKUP, NOON, BOX, "near"),
        Task(TaskKind.NATIVE, NOON, BOX),
        Task(TaskKind.REPAIR, NOON, BOX, "near"),
        Task(TaskKind.REPAIR, NOON, BOX),
        Task(TaskKind.VERIFY, NOON, BOX, "near"),
        Task(TaskKind.COPY, NOON, BOX, "near", "far"),
        Task(TaskKind.COPY, NOON, None, "near", "far"),
        Task(TaskKind.CHECK, NOON, None, "near"),
        Task(TaskKind.PRUNE, NOON, None, "near"),
    ],
    ids=lambda task: task.name,
)
def test_the_command_and_the_task_have_the_same_request(task: Task, plugins: Plugins) -> None:
    requests = TaskCommands(plugins, {"toy": {"box_color": "green"}}, namespace="db")
    options = {"box_open": True, "box_things": (ODD, "b"), "box_wrap": ("wrap", "twice over")}
    found = FoundCluster(BOX, options=options) if task.cluster else None
    policy = POLICY if task.cluster else None

    session, typed = session_of(requests.command(task, found, policy), plugins)

    asked: Any = requests.describe(task, found, policy).work(session.execution).request
    if policy and task.kind is not TaskKind.COPY:
        # a Job gets the time zone by TZ, not by a flag
        assert asked.cluster.time_zone == policy.time_zone
        asked = replace(asked, cluster=replace(asked.cluster, time_zone=""))
    assert _comparable(asked) == _comparable(typed)
    assert session.execution.confirmation.agreed is (task.kind is TaskKind.PRUNE)


def test_a_command_has_no_default_values_and_no_secrets(plugins: Plugins) -> None:
    requests = TaskCommands(plugins, {"toy": {"box_key": "sesame"}})
    found = FoundCluster(BOX, options={"box_color": "red", "box_things": ("a",)})

    command = requests.command(Task(TaskKind.BACKUP, NOON, BOX, "near"), found, POLICY)

    assert command == (
        "hasteward",
        "backup",
        "--engine=toy",
        "--namespace=db",
        "--cluster=box",
        "--box-things=a",
        "--heal-timeout=900",
        "--backups-path=kubernetes:near",
    )
    assert (
        requests.describe(Task(TaskKind.BACKUP, NOON, BOX, "near"), found, POLICY).values["box_key"]
        == "sesame"
    )


@pytest.mark.parametrize("kind", [TaskKind.BACKUP, TaskKind.VERIFY])
def test_the_selection_of_a_policy_reaches_the_request(kind: TaskKind, plugins: Plugins) -> None:
    selection = Selection(("a,b", "c"), ("logs",), (ODD,))
    task = Task(kind, NOON, BOX, "near")

    command = TaskCommands(plugins).command(task, FoundCluster(BOX), replace(POLICY, selection=selection))

    assert session_of(command, plugins)[1].selection == selection


def test_a_backup_records_the_schedule_of_its_policy(plugins: Plugins) -> None:
    policy = replace(POLICY, backup=Schedule.parse("H(7-7) 2 * * *"), repositories=("near",))

    command = TaskCommands(plugins).command(Task(TaskKind.BACKUP, NOON, BOX, "near"), None, policy)

    _, request = session_of(command, plugins)
    assert (request.schedule, request.schedule_name) == ("7 2 * * *", "policy")


@pytest.mark.parametrize("moment", [{"at": "latest"}, {"before": "0-1-7"}])
def test_a_recovery_from_logs_gets_the_scratch_namespace_and_the_databases_of_the_policy(
    plugins: Plugins, moment: dict[str, str]
) -> None:
    spec = DatabaseRestoreSpec.model_validate({"cluster": "box", **moment})
    task = Task(TaskKind.PLAN, NOON, BOX, "near", values=spec.values())
    policy = replace(POLICY, saves_logs=True, selection=Selection(databases=("shop",)))

    command = TaskCommands(plugins).command(task, None, policy)

    assert {"--scratch-namespace=drills", "--database=shop"} <= set(command)

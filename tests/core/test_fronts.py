"""A plugin's veto and its observer hold wherever a run is started."""

from __future__ import annotations

import base64
import json
import subprocess
import sys
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest
from office import PASSWORD, Office, until

from hasteward import ClusterRef, FoundCluster, HostRef
from hasteward.app import front
from hasteward.cli.termination_message import VARIABLE
from hasteward.ports.kubernetes import SECRETS
from hasteward.testing import FakeKubernetes
from hasteward_monitoring.scheduling.tasks import Task, TaskKind
from hasteward_operator.claims.codec import decoded, encoded
from hasteward_operator.claims.messages import HEADER, Done, Frame, Order
from hasteward_operator.policies.kinds import REPOSITORIES
from hasteward_operator.runners.task_records import HistoryLimits
from hasteward_operator.runners.threads import InsideRunner
from hasteward_operator.task_commands import TaskCommands

from tests.console.support.running_console import started, tokens

pytestmark = pytest.mark.servers
SHOP = ClusterRef("standalone", "office", "shop")
PLUGIN = """
import hasteward as hw

class Freeze:
    def __init__(self, frozen):
        self.frozen = frozen

    @hw.hookimpl
    def before_run(self, run):
        if run.cluster == self.frozen and not run.dry_run:
            raise hw.Refused("it is frozen", hint="wait", code="freeze.on")

    @hw.hookimpl
    def run_finished(self, run, outcome):
        if run.cluster and not run.dry_run:
            with open(LOG, "a") as log:
                print(run.verb, run.cluster, outcome.error, outcome.error in outcome.report, file=log)

@hw.hookimpl
def options():
    return (hw.OptionSpec("frozen", "A cluster to leave alone.", verbs=("backup",)),)

@hw.hookimpl
def observers(options):
    return {"freeze": Freeze(options["frozen"])} if options else {}
"""


@pytest.fixture
def office(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Office:
    """A machine on which the plugin is installed, and whose file freezes the cluster shop."""
    office, site = Office(tmp_path), tmp_path / "site"
    (info := site / "freeze-1.dist-info").mkdir(parents=True)
    (info / "METADATA").write_text("Name: freeze\nVersion: 1\n")
    (info / "entry_points.txt").write_text("[hasteward.plugins]\nfreeze = freeze\n")
    (site / "freeze.py").write_text(f"LOG = {str(office.log)!r}{PLUGIN}")
    office.environment |= {"PYTHONPATH": str(site), "KUBECONFIG": str(tmp_path / "none")}
    monkeypatch.syspath_prepend(site)
    monkeypatch.setenv("HASTEWARD_FROZEN", "shop")  # for this process, which reads no file
    office.configured(f'frozen = "shop"\n{office.directory("shop")}[jobs.backup]\n')
    return office


def command_line(office: Office) -> str:
    return str(json.loads(office("backup", "-c", "shop", "--output=json").stdout)["errors"][0]["code"])


def job(office: Office) -> str:
    return str(office.data("run")["jobs"][0]["answer"]["errors"][0]["code"])


def operator(office: Office) -> str:
    api, secret = FakeKubernetes(), {"name": "near", "namespace": "steward"}
    restic = {"repository": str(office.folder / "store"), "passwordSecretRef": secret}
    api.add(REPOSITORIES, {"metadata": {"name": "near"}, "spec": {"restic": restic}})
    api.add(SECRETS, {"metadata": secret, "data": {"password": base64.b64encode(PASSWORD.encode()).decode()}})
    world = front.World(kubernetes=lambda _: api)
    task = Task(TaskKind.BACKUP, datetime.now(UTC), SHOP, "near")
    runner = InsideRunner(
        api, TaskCommands(world.plugins()), world, namespace="steward", limits=HistoryLimits(), notify=list
    )
    runner.start(task, FoundCluster(SHOP), None)
    runner.close()
    return runner.tasks()[task].error


def job_of_a_claim(office: Office) -> str:
    """The worker, with FIFOs of this test's own. Its workstation, which we play, has no such plugin."""
    inward, outward = office.folder / "in", office.folder / "out"
    script = (
        "import sys; from hasteward_operator.claims import messages; from hasteward.cli.main import"
        " main; messages.TO_WORKER, messages.FROM_WORKER = sys.argv[1:]; main(['worker'])"
    )
    options = {"db_type": "files", "path": (str(office.folder / "shop"),)}
    cluster = replace(front.ClusterRequest(SHOP), options=options, via=HostRef(()))
    repository = front.RepositoryRequest(str(office.folder / "store"), front.PasswordText(PASSWORD))
    order = Order(front.BackupRequest(cluster, repository), "0" * 16, "backup", front.Confirmation(), ())
    environment = office.environment | {VARIABLE: str(office.folder / "summary")}
    with subprocess.Popen([sys.executable, "-c", script, inward, outward], env=environment) as worker:
        until(outward.exists, worker)
        with outward.open("rb") as frames:
            inward.write_bytes(encoded(order))
            while True:
                kind, length = HEADER.unpack(frames.read(HEADER.size))
                if kind == Frame.MESSAGE and isinstance(done := decoded(frames.read(length)), Done):
                    return done.error.code


def console(office: Office) -> str:
    with started(office.environment, *tokens(office.folder)) as site:
        site.clusters()
        return str(site.carry_out(site.plan("backup", cluster="shop"))["run"]["errors"][0]["code"])


@pytest.mark.parametrize("start", [command_line, job, operator, job_of_a_claim, console])
def test_a_veto_stops_the_backup_and_its_observer_gets_the_report(
    start: Callable[[Office], str], office: Office
) -> None:
    assert start(office) == "freeze.on"
    assert office.logged() == ["backup shop freeze.on True"]
    assert not any((office.folder / "store" / "snapshots").iterdir())


def test_side_by_side_only_one_cluster_is_refused_and_hooks_and_record_stay_one(office: Office) -> None:
    clusters = office.directory("shop") + office.directory("wiki")
    office.configured(f'frozen = "shop"\npost_hook = {office.hook("post")}\n{clusters}[jobs.backup]\n')

    assert [entry["answer"]["exitCode"] for entry in office.data("run")["jobs"]] == [21, 0]
    assert sorted(office.logged()) == ["backup shop freeze.on True", "backup wiki  True", "post"]
    assert len(office.data("get", "runs")["runs"]) == 1


def test_a_job_whose_process_has_died_is_not_observed_a_second_time(office: Office) -> None:
    kill = 'before_backup = ["sh", "-c", "kill -9 $PPID"]'
    office.configured(f"{office.directory('wiki')}{kill}\n[jobs.backup]\ntimeout = 600\n")

    assert job(office) == "job.killed"
    assert office.logged() == []

"""What the releases from c8f2157f to 4a3ececa have stored is read as it was meant.

`office.tar.xz` holds the repository after ``hasteward run`` of that commit with `config.toml` (backup,
verdict, record of the check), and its answers to ``get``; since 4866807c also the state of its jobs and runs.
`operator.json` holds the objects of the API server. The operator of c8f2157f had looked after the toy cluster
for two hours, and the second backup failed. The later ones had a DatabaseBackup and two DatabaseRestores.
In `operator-with-a-gap.json`, a further backup has shrunk. In `operator-with-vanished-backups.json`, the
repository `far` was emptied. In `operator-with-a-failed-archive.json`, ``verify --method native`` has failed.
"""

from __future__ import annotations

import hashlib
import json
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from fast_operator import FastOperator
from toy_cli import Cli

from hasteward.cli.main import main
from hasteward.ports.kubernetes import CONFIG_MAPS
from hasteward.testing import VirtualClock
from hasteward_monitoring.scheduling.tasks import TaskKind
from hasteward_operator.policies.kinds import BACKUPS, REPOSITORIES, RESTORES
from hasteward_operator.policies.repository import _expected_ids
from hasteward_operator.runners.task_records import HistoryLimits, TaskRecords

from tests.compatibility.released_files import unpack

HERE = Path(__file__).parent
since_4866807c = pytest.mark.parametrize(
    "release", ["4866807c", "985aa077", "a798272d", "9a6f843c", "4a3ececa"]
)
pytestmark = pytest.mark.usefixtures("no_settings")


@pytest.fixture(params=["c8f2157f", "4866807c", "985aa077", "a798272d", "9a6f843c", "4a3ececa"])
def release(request: pytest.FixtureRequest) -> str:
    return str(request.param)


@pytest.fixture
def office(release: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> Any:
    """Runs a command with the configuration file, and returns the data of its answer."""
    unpack(release, "office.tar.xz", tmp_path)
    (tmp_path / "password").write_text("released")
    (tmp_path / "password").chmod(0o600)
    config = tmp_path / "config.toml"
    config.write_text((HERE / release / "config.toml").read_text().replace("/tmp/office", str(tmp_path)))
    known_repositories = tmp_path / ".local/state/hasteward/repositories.json"
    if known_repositories.exists():
        known_repositories.write_text(known_repositories.read_text().replace("/tmp/office", str(tmp_path)))

    def answer(*argv: str) -> Any:
        status = main([*argv, "--config", str(config), "--output", "json"])
        output = capsys.readouterr()
        assert status == 0, output
        return json.loads(output.out)["data"]

    return answer


def test_a_backup_is_listed_with_its_verdict(office: Any, tmp_path: Path) -> None:
    (before,) = json.loads((tmp_path / "backups.json").read_text())["data"]["backups"]

    (today,) = office("get", "backups")["backups"]

    assert {field: today[field] for field in before} == before
    assert today["verdict"] == "verified"


def test_the_last_check_is_known(office: Any, release: str) -> None:
    checked = {
        "c8f2157f": "2026-12-26T23:20",
        "4866807c": "2026-12-29T08:29",
        "985aa077": "2026-12-31T03:33",
        "a798272d": "2027-01-01T19:40",
        "9a6f843c": "2027-01-03T12:36",
        "4a3ececa": "2027-01-05T14:04",
    }

    (repository,) = office("get", "repositories")["repositories"]

    assert (repository["backups"], repository["checked"][:16]) == (1, checked[release])


@since_4866807c
def test_a_tree_with_a_selection_is_restored(office: Any, tmp_path: Path) -> None:
    (backup,) = json.loads((tmp_path / "backups.json").read_text())["data"]["backups"]
    into = tmp_path / "restored"

    office(
        "restore", "-c", "wiki", "--snapshot", backup["id"], "--path", "/tmp/office/wiki", "--into", str(into)
    )

    files = {file.name: file.read_text() for file in into.rglob("[!.]*") if file.is_file()}
    assert files == {"start.txt": "welcome\n", "index": "welcome\n", "hours.txt": "hours\n"}


@since_4866807c
def test_the_last_run_and_the_ends_of_its_jobs_are_known(office: Any, tmp_path: Path) -> None:
    def state_file(folder: str, job: Any) -> Path:
        """Its name depends on the path of the configuration, which has moved."""
        cluster = job["cluster"] if job["command"] in {"backup", "verify"} else ""
        key = [f"{folder}/config.toml", job["name"], cluster, "local"]
        for _ in range(2):
            key = [hashlib.sha256(json.dumps(key).encode()).hexdigest()[:32]]
        return tmp_path / ".local/state/hasteward/jobs" / key[0]

    jobs, (run,) = (
        json.loads((tmp_path / f"{kind}.json").read_text())["data"][kind] for kind in ("jobs", "runs")
    )
    for job in jobs:
        state_file("/tmp/office", job).rename(state_file(str(tmp_path), job))

    (today,) = office("get", "runs")["runs"]

    assert {field: today[field] for field in run} == run
    assert [(job["last"], job["exitCode"]) for job in office("get", "jobs")["jobs"]] == [
        (run["begun"], 0)
    ] * 4


@pytest.mark.parametrize("release", ["c8f2157f"])
def test_the_fleet_does_not_call_it_on_time(office: Any) -> None:
    (cluster,) = office("get", "status", "--fleet")["fleet"]["clusters"]

    assert [cluster[name] for name in ("table", "state", "host", "version")] == ["wiki", "unknown", "", ""]
    assert cluster["lastVerified"] == cluster["lastProven"] is not None


def test_the_jobs_run_again(office: Any) -> None:
    jobs = office("run")["jobs"]

    assert [(job["name"], job["answer"]["exitCode"]) for job in jobs] == [
        (name, 0) for name in ("backup", "verify", "tidy", "check")
    ]
    assert [backup["verdict"] for backup in office("get", "backups")["backups"]] == ["verified"] * 2


@pytest.fixture
def operated(capsys: pytest.CaptureFixture[str]) -> Cli:
    cli = Cli(capsys)
    objects = json.loads((HERE / "c8f2157f" / "operator.json").read_text())
    cli.kubernetes.objects |= {tuple(key): body for key, body in objects}
    cli.toy.clusters = None
    cli.clock = lambda: VirtualClock(datetime(2026, 3, 1, 14, 5, tzinfo=UTC))
    return cli


def test_the_annotations_and_statuses_show_that_nothing_is_overdue(operated: Cli) -> None:
    done = operated("get", "status", "--output", "json")

    (cluster,) = done.data["clusters"]
    assert (cluster["policy"]["lastBackup"], cluster["policy"]["problems"]) == ("2026-03-01T13:00:00Z", [])
    assert (done.code, done.data["broken"]) == (0, [])


def test_the_custom_resources_are_read(operated: Cli) -> None:
    (policy,) = operated("get", "policies", "--output", "json").data["policies"]
    (repository,) = operated("get", "repositories", "--output", "json").data["repositories"]

    assert (policy["timeZone"], policy["keepDaily"], len(policy["clusters"])) == ("Europe/Berlin", 14, 1)
    assert (repository["state"], repository["backups"]) == ("ready", 1)
    assert repository["checked"] == "2026-03-01T13:20:00Z"


def test_the_tasks_are_known_so_that_none_is_run_twice(operated: Cli) -> None:
    records = TaskRecords(operated.kubernetes, CONFIG_MAPS, "hasteward", HistoryLimits()).read()

    outcomes = {f"{record.task.kind} {record.task.due:%H:%M}": record.outcome for record in records}

    assert {task: outcome and (outcome.status, outcome.message) for task, outcome in outcomes.items()} == {
        "backup 13:00": (0, ""),
        "stats 13:01": (0, ""),
        "check 13:20": (0, ""),
        "backup 14:00": (1, "the volume is full"),
    }


def upgraded_operator(recorded: Path, start: datetime) -> FastOperator:
    """Today's operator, five minutes after it has taken over the `recorded` objects."""
    operator = FastOperator(start=start)
    objects = json.loads(recorded.read_text())
    operator.api.objects |= {tuple(key): body for key, body in objects}
    operator.restart()
    operator.wait(5)
    return operator


@since_4866807c
def test_finished_backups_and_restores_are_not_repeated_and_a_planned_one_can_be_confirmed(
    release: str,
) -> None:
    recorded = HERE / release / "operator.json"
    operator = upgraded_operator(recorded, datetime(2026, 3, 1, 12, 20, tzinfo=UTC))

    found = [*operator.api.list(BACKUPS, "db"), *operator.api.list(RESTORES, "db")]
    phases = {body["metadata"]["name"]: body["status"]["phase"] for body in found}
    assert phases == {"first": "Succeeded", "done": "Succeeded", "waiting": "AwaitingConfirmation"}
    assert operator.started(TaskKind.BACKUP) == operator.started(TaskKind.RESTORE) == []

    token = operator.api.get(RESTORES, "db", "waiting")["status"]["token"]
    operator.api.patch(RESTORES, "db", "waiting", {"metadata": {"generation": 2}, "spec": {"confirm": token}})
    operator.wait(1)

    assert f"--confirm={token}" in operator.jobs[-1]["spec"]["template"]["spec"]["containers"][0]["args"]


def test_a_gap_that_the_operator_has_published_stays_open_until_it_is_accepted() -> None:
    recorded = HERE / "985aa077" / "operator-with-a-gap.json"
    operator = upgraded_operator(recorded, datetime(2026, 3, 1, 12, 32, tzinfo=UTC))

    assert [row.obstacle for row in operator.status().broken] == ["backup.shrunk"]

    (gap,) = operator.api.get(BACKUPS, "db", "emptied")["status"]["gaps"]
    operator.annotate(accept_gaps=gap["id"])

    assert operator.status().reasons == ()


def test_vanished_backups_stay_reported_until_the_id_that_the_release_has_printed_is_accepted() -> None:
    recorded = HERE / "a798272d" / "operator-with-vanished-backups.json"
    operator = upgraded_operator(recorded, datetime(2026, 3, 1, 13, 12, tzinfo=UTC))

    (reason,) = operator.status().reasons
    assert (reason.code, reason.repository) == ("backup.vanished", "far")

    operator.annotate(accept_gaps="2675d4db")
    operator.wait(1)

    assert operator.status().reasons == ()


def test_a_failed_test_of_an_archive_stays_reported() -> None:
    recorded = HERE / "a798272d" / "operator-with-a-failed-archive.json"
    operator = upgraded_operator(recorded, datetime(2026, 3, 1, 12, 20, tzinfo=UTC))

    (reason,) = operator.status().reasons

    assert (reason.about, reason.code) == ("native-verify", "verify.failed")
    assert reason.message == "a WAL segment is missing"


def test_a_repository_must_keep_the_id_that_the_operator_has_recorded() -> None:
    recorded = HERE / "a798272d" / "operator.json"
    operator = upgraded_operator(recorded, datetime(2026, 3, 1, 12, 20, tzinfo=UTC))

    repository = operator.api.get(REPOSITORIES, "", "near")

    assert _expected_ids(repository, "/srv/near") == ("f" * 64,)

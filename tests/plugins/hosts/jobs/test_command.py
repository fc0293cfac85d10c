"""``hasteward run``: the jobs of the configuration file."""

from __future__ import annotations

import json
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from metric_samples import parse_samples

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import RunFailed
from hasteward.domain.snapshots.listing import Snapshot, SnapshotTags

TWO = """\
engine = "toy"
namespace = "db"
restic_password_file = "{folder}/password"

[repositories.near]
backups_path = "/nowhere/near"

[repositories.far]
backups_path = "/nowhere/far"
restic_password_command = ["echo", "far away"]

[clusters.box]

[clusters.crate]
cluster = "wooden"
namespace = "cellar"
stall_timeout = 7

[jobs.nightly]
command = "backup"
repositories = "near"

[jobs.backup]
clusters = ["crate"]
"""

TOY = '[clusters.a]\nengine = "toy"\n'


class Machine:
    """The command line on fakes, with a configuration file."""

    def __init__(self, cli: Any, folder: Path) -> None:
        self.cli, self.folder = cli, folder
        cli.machine.add(ClusterRef("toy", "cellar", "wooden"))
        (folder / "password").write_text("near by")
        (folder / "password").chmod(0o600)
        self.configured(TWO)

    def configured(self, text: str) -> None:
        (self.folder / "config.toml").write_text(text.replace("{folder}", str(self.folder)))

    def __call__(self, *argv: str) -> Any:
        return self.cli("run", "--config", str(self.folder / "config.toml"), *argv)

    def saved(self) -> list[str]:
        return [one.path for one in self.cli.repository.listed if one.tags.type == "backup"]


@pytest.fixture
def machine(cli: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Machine:
    monkeypatch.delenv("RESTIC_PASSWORD")
    return Machine(cli, tmp_path)


def test_every_job_is_done_for_each_of_its_clusters_and_repositories(machine: Machine) -> None:
    done = machine("--output", "json")

    assert done.code == 0
    assert [
        (one["name"], one["command"], one["cluster"], one["repository"]) for one in done.data["jobs"]
    ] == [
        ("nightly", "backup", "box", "near"),
        ("nightly", "backup", "crate", "near"),
        ("backup", "backup", "crate", "near"),
        ("backup", "backup", "crate", "far"),
    ]
    assert machine.saved() == ["db/box/toy.txt", *["cellar/wooden/toy.txt"] * 3]
    assert [one.value for one in machine.cli.secrets] == ["near by"] * 3 + ["far away"]
    assert [one.tuning.stall_seconds for one in machine.cli.toy.contexts] == [300, 7, 7, 7]


def test_the_answer_of_a_job_is_what_its_command_answers(machine: Machine) -> None:
    data = machine("backup", "--output", "json").data
    alone = machine.cli(
        "backup", "-e", "toy", "-n", "cellar", "-c", "wooden", "--backups-path", "/nowhere/near",
        "--restic-password-file", f"{machine.folder}/password", "--output", "json",
    )  # fmt: skip

    answer = data["jobs"][0]["answer"]
    assert list(answer) == list(alone.envelope)
    assert answer["data"] | {"snapshot": "", "manifest": ""} == alone.data | {"snapshot": "", "manifest": ""}


def test_a_failing_job_does_not_stop_the_others(machine: Machine) -> None:
    def once() -> None:
        machine.cli.toy.trouble = None
        raise RunFailed("the key broke", hint="hasteward triage -e toy -c box -n db")

    machine.cli.toy.trouble = once
    done = machine("--only", "nightly")

    assert done.code == 5
    assert machine.saved() == ["cellar/wooden/toy.txt"]
    assert done.out.splitlines()[:3] == [
        "nightly (backup): box, repository near",
        "  error: the key broke",
        f"    next: hasteward triage -c box --config {machine.folder}/config.toml",
    ]
    rows = [line.split()[:6] for line in done.out.splitlines()[3:]]
    assert rows[1:] == [
        ["nightly", "backup", "box", "near", "failed", "0.0"],
        ["nightly", "backup", "crate", "near", "done", "0.0"],
    ]


def test_a_flag_in_a_hint_is_explained_by_its_key_in_the_job(machine: Machine) -> None:
    def broken() -> None:
        raise RunFailed("it is locked", hint="omit it with --exclude-database, or ask again with --yes")

    machine.cli.toy.trouble = broken
    keys = {line.strip() for line in machine("nightly").out.splitlines() if "job's config section" in line}

    assert keys == {"hint: in the job's config section, --exclude-database is the key exclude_database"}


def test_the_error_hook_is_told_which_job_has_failed_and_why(
    machine: Machine, monkeypatch: pytest.MonkeyPatch
) -> None:
    def broken() -> None:
        raise RunFailed("the key broke", code="toy.key")

    machine.cli.toy.trouble = broken
    monkeypatch.setenv("HASTEWARD_ERROR_HOOK", f"sh -c 'cat > {machine.folder}/$HASTEWARD_ERROR'")
    machine("nightly")

    assert [one["message"] for one in json.loads((machine.folder / "toy.key").read_text())["errors"]] == [
        "nightly (backup): box, repository near: the key broke",
        "nightly (backup): crate, repository near: the key broke",
    ]


@pytest.mark.parametrize(
    "only", [["--only", "backup", "nightly"], ["backup", "nightly"], ["--only", "backup"]]
)
def test_only_the_jobs_that_are_named_are_done_in_the_order_of_the_file(
    only: list[str], machine: Machine
) -> None:
    names = [one["name"] for one in machine(*only, "--output", "json").data["jobs"]]

    assert list(dict.fromkeys(names)) == [name for name in ("nightly", "backup") if name in only]


def test_a_dry_run_shows_what_would_be_done(machine: Machine) -> None:
    done = machine("--dry-run", "--only", "nightly")

    assert done.code == 0
    assert machine.saved() == []
    assert done.out.count("  Plan: back up toy/") == 2
    assert done.out.count("would run") == 2


def test_a_warning_about_a_repository_is_printed_once(machine: Machine) -> None:
    variables = machine.folder / "variables"
    variables.write_text("AWS_ACCESS_KEY_ID=x\n")
    variables.chmod(0o644)
    machine.configured(TWO.replace("[clusters.box]", f'credentials_file = "{variables}"\n[clusters.box]'))

    done = machine("backup", "nightly", "--output", "json")

    assert [one["code"] for one in done.envelope["warnings"]].count("credentials.mode") == 1


def test_with_all_clusters_a_job_uses_all_of_the_repository(machine: Machine) -> None:
    machine("nightly")
    machine.configured(
        'backups_path = "/nowhere/near"\nrestic_password_file = "{folder}/password"\n'
        "[jobs.prune]\nall_clusters = true\n"
    )

    (job,) = machine("--dry-run", "--output", "json").data["jobs"]

    assert {one["cluster"] for one in job["answer"]["data"]["kept"]} == {"box", "wooden"}


def test_each_job_is_a_metric(machine: Machine) -> None:
    done = machine("nightly", "--output", "prometheus")

    labels = {"job": "nightly", "command": "backup", "cluster": "box", "repository": "near"}
    assert ("hasteward_job_exit_code", labels, 0) in parse_samples(done.out)
    assert len(parse_samples(done.out, "hasteward_job_duration_seconds")) == 2


def test_a_flat_file_with_a_job_is_enough(machine: Machine) -> None:
    machine.configured(
        'engine = "toy"\nnamespace = "db"\ncluster = "box"\nbackups_path = "/nowhere/store"\n'
        'restic_password_file = "{folder}/password"\n\n[jobs.backup]\n'
    )

    done = machine("--output", "json")

    assert (done.code, machine.saved()) == (0, ["db/box/toy.txt"])
    (job,) = done.data["jobs"]
    assert (job["cluster"], job["repository"]) == ("box", "/nowhere/store")


def test_a_cluster_at_the_top_of_the_file_is_one_of_its_clusters(machine: Machine) -> None:
    machine.configured(f'cluster = "first"\n{TWO}')

    data = machine("nightly", "--output", "json").data

    assert [one["cluster"] for one in data["jobs"]] == ["first", "box", "crate"]


PRUNE = """
[jobs.prune]
repositories = ["near"]
keep_last = 1
keep_daily = 0
keep_weekly = 0
keep_monthly = 0
"""


def test_prune_is_one_run_for_the_clusters_of_the_file_and_touches_no_other(machine: Machine) -> None:
    now = machine.cli.world.clock().now()
    for name in ("box", "stranger"):
        for day in range(2):
            tags = SnapshotTags("toy", name, "db", "backup", job=f"{day}")
            snapshot = Snapshot(f"{name}{day}", now - timedelta(days=day), f"db/{name}/toy.txt", tags, "tree")
            machine.cli.repository.listed.append(snapshot)
    machine.configured(TWO + PRUNE)

    done = machine("--dry-run", "prune", "--output", "json")

    (job,) = done.data["jobs"]
    assert (job["cluster"], job["repository"], job["answer"]["exitCode"]) == ("2 clusters", "near", 0)
    pruned = job["answer"]["data"]
    assert ([one["id"] for one in pruned["removed"]], [one["id"] for one in pruned["kept"]]) == (
        ["box1"],
        ["box0"],
    )


@pytest.mark.parametrize(
    ("top", "repositories"),
    [("", ["near", "far"]), ('backups_path = "far"', ["far"]), ('backups_path = "/b"', ["/b"])],
)
def test_the_repository_at_the_top_of_the_file_is_the_default(
    top: str, repositories: list[str], machine: Machine
) -> None:
    machine.configured(f"{top}\n{TWO}")

    data = machine("backup", "--output", "json").data

    assert [one["repository"] for one in data["jobs"]] == repositories
    assert [one["answer"]["exitCode"] for one in data["jobs"]] == [0] * len(repositories)


def test_the_target_of_a_copy_is_not_a_source(machine: Machine) -> None:
    machine.configured(f'{TWO}\n[jobs.copy]\nto = ["far"]\n')

    (job,) = machine("--dry-run", "copy", "--output", "json").data["jobs"]

    assert (job["cluster"], job["repository"]) == ("2 clusters", "near")
    # With fakes, both repositories are the same one.
    assert job["answer"]["errors"][0]["code"] == "copy.same"


def test_a_dry_run_does_not_start_jobs_without_a_plan(machine: Machine) -> None:
    machine.configured(f"{TWO}\n[jobs.check]\nread_data = true\n")

    done = machine("check", "--dry-run")

    assert [line.split() for line in done.out.splitlines()[1:]] == [
        ["check", "check", "near", "would", "run"],
        ["check", "check", "far", "would", "run"],
    ]


def test_a_check_has_no_clusters(machine: Machine) -> None:
    machine.configured(f'{TWO}\n[jobs.check]\nclusters = ["box"]\n')

    assert "[jobs.check] has no setting 'clusters'" in machine("check").err


def test_a_table_overrides_the_environment(machine: Machine, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HASTEWARD_CLUSTER", "other")
    monkeypatch.setenv("HASTEWARD_NAMESPACE", "elsewhere")
    monkeypatch.setenv("RESTIC_PASSWORD", "of the shell")

    machine("backup")

    assert set(machine.saved()) == {"cellar/wooden/toy.txt"}
    # Where a repository's table sets nothing, a variable overrides the top level of the file.
    assert [one.value for one in machine.cli.secrets] == ["of the shell", "far away"]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ('engine = "toy"', "config.toml has no jobs"),
        ("[jobs.nightly]", "line 1: 'nightly' cannot be run as a job"),
        ('[jobs.x]\ncommand = "restore"', "line 2: 'restore' cannot be run as a job"),
        ("[jobs.backup]\ncommand = 1", "line 2: command is not text in quotes"),
        ("[jobs.backup]\nclustres = []", "line 2: [jobs.backup] has no setting 'clustres'; did you mean 'cl"),
        ("[jobs.backup]", "there is no [repositories.NAME], and no backups_path at the top of the file"),
        ('backups_path = "/b"\n[jobs.backup]', "there is no [clusters.NAME], and no engine at the top"),
        ("[clusters.a]\n[jobs.backup]", "line 1: [clusters.a] has no engine"),
        (f"{TOY}\n[repositories.b]\n[jobs.backup]", "line 4: [repositories.b] has no backups_path"),
        ('[repositories.b]\nrestic_password = "x"\n[jobs.backup]', "line 2: [repositories.b] has no setting"),
        ("[clusters.a]\nforce = true\n[jobs.backup]", "line 2: [clusters.a] has no setting 'force'"),
    ],
)
def test_with_an_invalid_file_no_job_is_started(text: str, message: str, machine: Machine) -> None:
    machine.configured(f"{text}\n")

    done = machine()

    assert (done.code, machine.saved()) == (3, [])
    assert message in done.err
    assert done.out == ""


def test_a_job_that_is_not_there_is_named_with_those_that_are(machine: Machine) -> None:
    done = machine("--only", "nightly", "weekly")

    assert done.code == 3
    assert "there is no job 'weekly'" in done.err
    assert "nightly, backup" in done.err


def test_a_cluster_with_an_unknown_engine_does_not_stop_the_others(machine: Machine) -> None:
    machine.configured(TWO.replace('cluster = "wooden"', 'engine = "gone"'))

    done = machine("nightly", "--output", "json")

    assert done.code == 5
    first, second = (one["answer"] for one in done.data["jobs"])
    assert (first["exitCode"], second["errors"][0]["code"]) == (0, "engine.unknown")


def test_an_interrupt_starts_no_other_job_and_shows_what_was_done(machine: Machine) -> None:
    machine.cli.toy.trouble = KeyboardInterrupt()

    done = machine("--output", "json")

    assert done.code == 130
    codes = [one["answer"] and one["answer"]["exitCode"] for one in done.data["jobs"]]
    assert codes == [130, None, None, None]


def test_observers_see_all_jobs_as_one_run(machine: Machine, monkeypatch: pytest.MonkeyPatch) -> None:
    log = machine.folder / "told"
    hook = f"sh -c 'echo $HASTEWARD_HOOK $HASTEWARD_VERB >> {log}'"
    monkeypatch.setenv("HASTEWARD_PRE_HOOK", hook)
    monkeypatch.setenv("HASTEWARD_POST_HOOK", hook)

    machine("--report", str(machine.folder / "report.json"))

    assert log.read_text().splitlines() == ["pre run", "post run"]
    report = json.loads((machine.folder / "report.json").read_text())
    assert len(report["data"]["jobs"]) == 4
    assert next(one["message"] for one in report["events"] if one["type"] == "phase") == (
        "nightly (backup): box, repository near"
    )
    assert {one["message"] for one in report["warnings"]} == {
        "nightly: the toy is worn",
        "backup: the toy is worn",
    }


@pytest.mark.parametrize(
    ("second", "done"), [([], None), (["--dry-run"], {"nightly", "backup"}), (["backup"], {"backup"})]
)
def test_a_job_that_another_run_is_to_do_is_left_to_it(
    second: list[str], done: set[str] | None, machine: Machine
) -> None:
    meanwhile = []

    def once() -> None:
        machine.cli.toy.trouble = None
        meanwhile.append(machine(*second, "--output", "json"))

    machine.cli.toy.trouble = once
    assert machine(*(["nightly"] if second == ["backup"] else [])).code == 0

    (other,) = meanwhile
    if done is not None:
        assert (other.code, {one["name"] for one in other.data["jobs"]}) == (0, done)
        return
    (error,) = other.envelope["errors"]
    assert (other.code, error["code"]) == (21, "lock.held")
    assert f"working on the job nightly of {machine.folder}/config.toml" in error["message"]


def test_the_other_jobs_are_done_while_one_is_left_to_another_run(machine: Machine) -> None:
    meanwhile = []

    def once() -> None:
        machine.cli.toy.trouble = None
        meanwhile.append(machine("--output", "json"))

    machine.cli.toy.trouble = once
    assert machine("nightly").code == 0

    (other,) = meanwhile
    ends = [(one["name"], [error["code"] for error in one["answer"]["errors"]]) for one in other.data["jobs"]]
    assert other.code == 5
    assert ends == [("nightly", ["lock.held"])] * 2 + [("backup", [])] * 2
    assert machine("--output", "json").code == 0, "what was taken is free again"

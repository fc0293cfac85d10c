"""``init --if-missing`` for a BackupRepository, in pods that remember nothing themselves."""

from __future__ import annotations

import shlex
from typing import Any

import pytest
from fast_operator import FastOperator, Fate

from hasteward.domain.errors import ExitCode, RepositoryMissing
from hasteward.ports.kubernetes import LEASES, SECRETS, ApiForbidden, ApiUnavailable
from hasteward_monitoring.scheduling.tasks import TaskKind
from hasteward_operator.policies.kinds import REPOSITORIES, status_of
from hasteward_operator.policies.rules import PREFIX
from hasteward_testing.clock import VirtualClock

JOB = ("init", "--if-missing", "--backups-path=kubernetes:near")
ANEW = "hasteward init --backups-path kubernetes:near --force"


def declare(cli: Any, location: str = "/srv/near", **status: Any) -> None:
    """A new BackupRepository, with nothing at its location."""
    secret = {"name": "restic", "namespace": "db"}
    spec = {"restic": {"repository": location, "passwordSecretRef": secret}}
    cli.kubernetes.add(SECRETS, {"metadata": secret, "data": {"password": "aHVzaCBodXNo"}})
    cli.kubernetes.add(REPOSITORIES, {"metadata": {"name": "near"}, "spec": spec, "status": status})
    cli.repository.exists = False


def fail_at(port: Any, failing: str, error: BaseException) -> None:
    def on_call(call: str) -> None:
        if call == failing:
            raise error

    port.on_call = on_call


def test_a_lost_repository_is_replaced_only_by_the_command_that_is_named(cli: Any) -> None:
    declare(cli)
    assert [cli(*JOB, "--dry-run").code, cli(*JOB).code, cli(*JOB).code] == [0, 0, 0]
    declare(cli)

    for refused in (cli(*JOB), cli(*JOB, "--dry-run")):
        assert (refused.code, cli.repository.exists, ANEW in refused.err) == (21, False, True)
    assert [cli(*shlex.split(ANEW)[1:]).code, cli(*JOB).code] == [0, 0]


@pytest.mark.parametrize(("status", "code"), [({"snapshotCount": 0}, 21), ({}, 0)])
def test_without_a_record_the_status_tells_whether_there_was_one(cli: Any, status: Any, code: int) -> None:
    declare(cli, ready=False, **status)

    assert (cli(*JOB).code, cli.repository.exists) == (code, not code)


def test_each_location_is_created_once(cli: Any) -> None:
    declare(cli)
    cli(*JOB)
    declare(cli, "/srv/far", snapshotCount=3)
    assert cli(*JOB).code == 0

    for location in ("/srv/near", "/srv/far"):
        declare(cli, location)
        assert cli(*JOB).code == 21


@pytest.mark.parametrize(("port", "call"), [("repository", "init"), ("kubernetes", "create configmaps")])
def test_the_next_job_finishes_what_a_stopped_one_has_begun(cli: Any, port: str, call: str) -> None:
    declare(cli)
    fail_at(getattr(cli, port), call, KeyboardInterrupt())
    assert cli(*JOB).code == 130
    getattr(cli, port).on_call = lambda _: None

    assert (cli(*JOB).code, cli.repository.exists) == (0, True)
    declare(cli)
    assert cli(*JOB).code == 21


def test_nothing_is_created_while_the_record_is_unavailable(cli: Any) -> None:
    declare(cli)
    fail_at(cli.kubernetes, "get configmaps", ApiUnavailable("away"))

    assert (cli(*JOB).code, cli.repository.exists) == (4, False)


def test_who_may_read_only_the_secret_creates_it_unless_the_status_shows_a_loss(cli: Any) -> None:
    def forbid(call: str) -> None:
        if call.endswith(("configmaps", "leases")):
            raise ApiForbidden("no")

    declare(cli)
    cli.kubernetes.on_call = forbid

    for done in (cli(*JOB), cli(*JOB)):
        assert (done.code, cli.repository.exists, "is not recorded" in done.err) == (0, True, True)
    declare(cli, snapshotCount=1)
    assert (cli(*JOB).code, cli.repository.exists) == (21, False)


def test_a_job_waits_for_another_that_is_creating_it(cli: Any) -> None:
    declare(cli)
    fail_at(cli.repository, "init", KeyboardInterrupt())
    cli(*JOB)
    (released,) = cli.kubernetes.list(LEASES, "db")
    held = released["spec"] | {"holderIdentity": "another", "leaseDurationSeconds": 60}
    cli.kubernetes.add(LEASES, released | {"spec": held})

    class OtherEnds(VirtualClock):
        def sleep(self, seconds: float) -> None:
            super().sleep(seconds)
            cli.repository.exists = True
            cli.kubernetes.add(LEASES, released)

    cli.clock = OtherEnds

    assert cli(*JOB, "--output=json").data["accepted"]


def test_the_operator_names_the_same_command() -> None:
    site = FastOperator()
    site.policy(backupSchedule="*/5 * * * *")
    site.api.patch(status_of(REPOSITORIES), "", "near", {"status": {"snapshotCount": 3}})
    site.wait(3)
    site.fate = lambda _kind, _job: Fate(1, ExitCode.NO_REPOSITORY, RepositoryMissing.code, "there is none")

    site.wait(10)

    status = site.api.get(REPOSITORIES, "", "near")["status"]
    assert (status["ready"], status["lastError"].endswith(ANEW)) == (False, True)


def test_the_operator_gives_the_job_time_also_without_helm() -> None:
    site = FastOperator()
    site.wait(3)
    before = len(site.started(TaskKind.STATS))
    site.repository("new")
    site.api.patch(REPOSITORIES, "", "new", {"metadata": {"annotations": {f"{PREFIX}has-init-job": "true"}}})

    for more in (0, 1):
        site.wait(1)
        assert len(site.started(TaskKind.STATS)) == before + more

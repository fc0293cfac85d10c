"""In Kubernetes a cluster's name is enough: its engine, namespace and repository are found."""

from __future__ import annotations

import shlex
from dataclasses import replace
from pathlib import Path

import pytest
from toy_cli import CLUSTER, Cli, Entry

from hasteward.cli.main import main
from hasteward.domain.reading import Known
from hasteward.hookspecs import ENGINE_GROUP
from hasteward.ports.discovery import FoundCluster
from hasteward.ports.kubernetes import PODS, SECRETS, ApiForbidden
from hasteward_operator.policies.kinds import POLICIES, REPOSITORIES
from hasteward_operator.policies.rules import PREFIX
from hasteward_standalone.collect.discovery.kubernetes import DATABASES
from hasteward_standalone.plugin import plugin as standalone

ANNOUNCED = "repository: kubernetes:near, from the policy of db/box (it also has kubernetes:far)\n"


def box(namespace: str = "db", **annotations: str) -> FoundCluster:
    prefixed = {PREFIX + name: value for name, value in annotations.items()}
    metadata = {"namespace": namespace, "name": "box", "annotations": prefixed}
    return FoundCluster.of("toy", PODS, {"metadata": metadata})


def set_clusters(cli: Cli, *clusters: FoundCluster) -> None:
    cli.toy.clusters = Known(clusters, "the test")


def declare(cli: Cli, name: str, **restic: str) -> None:
    spec = {"repository": f"/{name}", "passwordSecretRef": {"name": "restic", "namespace": "ops"}, **restic}
    cli.kubernetes.add(REPOSITORIES, {"metadata": {"name": name}, "spec": {"restic": spec}})


def forbid(cli: Cli, forbidden: str) -> None:
    def on_call(call: str) -> None:
        if call == forbidden:
            raise ApiForbidden(f"may not {call}")

    cli.kubernetes.on_call = on_call


def opened(cli: Cli) -> set[str]:
    return {request.location for request in cli.asked}


def suggested(output: str) -> list[str]:
    return shlex.split(output.partition("next: hasteward ")[2].splitlines()[0])


@pytest.fixture(autouse=True)
def installed(cli: Cli, monkeypatch: pytest.MonkeyPatch) -> None:
    """db/box has a policy with the repositories `near` and `far`, and a backup."""
    monkeypatch.delenv("RESTIC_PASSWORD")
    secret = {"metadata": {"name": "restic", "namespace": "ops"}, "data": {"password": "aHVzaA=="}}
    cli.kubernetes.add(SECRETS, secret)
    declare(cli, "far")
    declare(cli, "near")
    spec = {"repositories": ["near"], "copyTo": ["far"]}
    cli.kubernetes.add(POLICIES, {"metadata": {"name": "nightly"}, "spec": spec})
    set_clusters(cli, box(policy="nightly"))
    assert cli("backup", *CLUSTER, "--backups-path", "kubernetes:near").code == 0
    cli.asked.clear()


@pytest.mark.parametrize(
    "command",
    ["backup", "restore --yes", "export -o dump.gz", "get backups", "ls", "repair -i 3 --force --yes"],
)
def test_the_name_is_enough(cli: Cli, command: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)

    done = cli(*command.split(), "-c", "box")

    assert (done.code, opened(cli), done.err.count(ANNOUNCED)) == (0, {"/near"}, 1), done.err


@pytest.mark.parametrize("command", ["accept", "prune --dry-run", "doctor", "stats", "diff"])
def test_commands_on_a_repository_find_it_too(cli: Cli, command: str) -> None:
    cli(*command.split(), "-c", "box")

    assert opened(cli) == {"/near"}


def test_a_repository_that_is_set_comes_first(cli: Cli, monkeypatch: pytest.MonkeyPatch) -> None:
    assert cli("backup", *CLUSTER, "--backups-path", "").code == 3
    monkeypatch.setenv("RESTIC_PASSWORD", "mine")
    monkeypatch.setenv("RESTIC_REPOSITORY", "/mine")

    assert (cli("backup", *CLUSTER).code, opened(cli)) == (0, {"/mine"})


def test_an_id_is_also_searched_in_the_copies(cli: Cli) -> None:
    cli("restore", *CLUSTER, "--snapshot", "0123abcd")

    assert opened(cli) == {"/near", "/far"}


def test_a_copy_is_restored_from_the_repository_of_its_source(cli: Cli) -> None:
    set_clusters(cli, box(policy="nightly"), box("staging", policy="nightly", repositories="far"))

    cli("restore", "-c", "box", "-n", "staging", "--from-cluster", "db/box", "--dry-run")

    assert opened(cli) == {"/near"}


def test_the_source_of_a_copy_is_not_taken_for_its_target(cli: Cli) -> None:
    assert cli("restore", "-c", "box", "--from-cluster", "db/box", "--yes").code == 3


@pytest.mark.parametrize("command", ["restore", "prune"])
def test_of_two_namesakes_neither_is_chosen(cli: Cli, command: str) -> None:
    set_clusters(cli, box(policy="nightly"), box("staging"))

    done = cli(command, "-c", "box", "--yes")

    assert (done.code, opened(cli)) == (3, set())
    assert "staging" in done.err
    assert "--yes" not in done.err


def test_the_namespace_of_the_context_is_never_left(cli: Cli) -> None:
    world = replace(cli.world, namespace_of=lambda _: "staging")

    assert main(("restore", "-c", "box", "--yes"), world) == 3

    command = suggested(cli.capture.readouterr().err)
    assert ("--dry-run" in command, main(command, world)) == (True, 0)


def test_without_a_policy_the_repositories_are_named(cli: Cli) -> None:
    set_clusters(cli, box())

    done = cli("backup", *CLUSTER)

    assert "because no policy names a repository for box" in done.err
    assert (done.code, cli(*suggested(done.err)).code) == (3, 0)


def test_without_a_policy_the_only_repository_is_read_but_not_changed(cli: Cli) -> None:
    set_clusters(cli)
    cli.kubernetes.delete(REPOSITORIES, "", "far")

    codes = [cli(command, *CLUSTER, "--dry-run").code for command in ("restore", "backup", "prune")]

    assert codes == [0, 3, 3]


def test_a_policy_that_may_not_be_read_is_one_error(cli: Cli) -> None:
    forbid(cli, "list backuppolicies")

    done = cli("backup", *CLUSTER)

    reason = "the policy of box is not known: may not list backuppolicies"
    assert (done.code, done.err.splitlines()[0]) == (
        3,
        f"error: --backups-path is required, because {reason}",
    )


@pytest.mark.parametrize("forbidden", ["", "list backuppolicies", "get backuprepositories", "get secrets"])
def test_a_repair_that_saves_nothing_needs_no_repository(cli: Cli, forbidden: str) -> None:
    declare(cli, "near", volumeClaim="backups")
    cli.machine.harm("stopped", "box-3")
    forbid(cli, forbidden)

    assert (cli("repair", *CLUSTER).code, opened(cli)) == (0, set())


def test_a_repair_that_overwrites_saves_to_the_repository_of_the_policy(cli: Cli) -> None:
    cli.machine.harm("torn", "box-3")

    done = cli("repair", *CLUSTER, "--yes")

    assert (done.code, opened(cli), done.err.count(ANNOUNCED)) == (0, {"/near"}, 1)
    assert "saved first: the cluster" in done.out


def test_a_repair_that_saves_to_a_claim_goes_on_in_a_job(cli: Cli) -> None:
    declare(cli, "near", volumeClaim="backups")
    cli.machine.harm("torn", "box-3")

    done = cli("repair", *CLUSTER, "--yes")

    assert "no namespace has both hasteward's operator and the PVC backups" in done.err
    assert (done.err.count(ANNOUNCED), cli("triage", *CLUSTER).code) == (1, 20)


def test_doctor_only_warns_of_a_repository_that_nobody_has_named(cli: Cli) -> None:
    forbid(cli, "get secrets")

    done = cli("doctor", *CLUSTER, "--output", "json")

    states = {check["name"]: check["state"] for check in done.data["checks"]}
    assert (done.code, states["repository"]) == (0, "warning")


@pytest.mark.parametrize(("place", "expected"), [('context = "prod"', {"/near"}), ('via = "ssh db"', set())])
def test_a_table_has_a_policy_only_in_kubernetes(
    cli: Cli, tmp_path: Path, place: str, expected: set[str]
) -> None:
    file = tmp_path / "config.toml"
    file.write_text(f'[clusters.box]\nengine = "toy"\nnamespace = "db"\n{place}\n')

    cli("get", "backups", "-c", "box", "--config", str(file))

    assert opened(cli) == expected
    assert all(request.access.context == "prod" for request in cli.asked)


def test_a_standalone_database_gives_its_options_too(cli: Cli) -> None:
    cli.entries.append(Entry("standalone", ENGINE_GROUP, standalone))
    metadata = {"name": "wiki", "namespace": "web", "annotations": {PREFIX + "policy": "nightly"}}
    spec = {"dbType": "postgres", "dbUser": "wiki", "container": "server"}
    cli.kubernetes.add(DATABASES, {"metadata": metadata, "spec": spec})

    done = cli("backup", "-c", "wiki", "--db-user", "admin", "--verbose")

    assert "container = server   (from the object of wiki)" in done.err
    assert "db_user = admin   (from --db-user)" in done.err
    assert opened(cli) == {"/near"}


def test_restic_refuses_a_repository_on_a_pvc_that_is_not_mounted_here(cli: Cli) -> None:
    declare(cli, "inside", volumeClaim="backups")

    done = cli("restic", "--backups-path", "kubernetes:inside", "prune")

    assert (done.code, done.out, cli.asked) == (3, "", [])
    assert done.err.startswith("error: kubernetes:inside is on the PersistentVolumeClaim backups")

"""``kubernetes:NAME``: a repository that a BackupRepository describes."""

from __future__ import annotations

import base64
from pathlib import Path
from typing import Any

import pytest

from hasteward.adapters.location import command_for
from hasteward.domain.errors import RepositoryMissing
from hasteward.ports.kubernetes import SECRETS, ApiForbidden, ApiNotFound
from hasteward_operator.policies.kinds import REPOSITORIES

HUSH = "hush hush"
OF_MAIN = ("--backups-path", "kubernetes:main")
NAMESPACE = "vault"


def encoded(**values: str) -> dict[str, str]:
    return {key: base64.b64encode(value.encode()).decode() for key, value in values.items()}


def declare(cli: Any, name: str, location: str, holder: str = "restic", **more: Any) -> None:
    restic = {"repository": location, "passwordSecretRef": {"name": holder, "namespace": NAMESPACE}, **more}
    cli.kubernetes.add(REPOSITORIES, {"metadata": {"name": name}, "spec": {"restic": restic}})


def keep(cli: Any, name: str, **values: str) -> None:
    cli.kubernetes.add(
        SECRETS, {"metadata": {"name": name, "namespace": NAMESPACE}, "data": encoded(**values)}
    )


@pytest.fixture
def calls(cli: Any) -> list[str]:
    """Declare an S3 repository, and return the list that records the API calls."""
    made: list[str] = []
    cli.kubernetes.on_call = made.append
    keep(cli, "restic", password=f"{HUSH}\n", other="x")
    keep(
        cli, "s3", AWS_ACCESS_KEY_ID="me", AWS_SECRET_ACCESS_KEY="$(id) é\n", LD_PRELOAD="/x.so", RCLONE_X="y"
    )
    declare(cli, "main", "s3:https://store/bucket", envSecretRef={"name": "s3", "namespace": NAMESPACE})
    return made


def test_location_password_and_credentials_are_those_of_the_object(cli: Any, calls: list[str]) -> None:
    done = cli("get", "backups", *OF_MAIN)

    assert (done.code, done.err) == (0, "")
    (asked,) = cli.asked
    assert (asked.location, cli.secrets[0].value.strip()) == ("s3:https://store/bucket", HUSH)
    # Values are not expanded, and variables of other backends are left out.
    assert asked.credentials == {"AWS_ACCESS_KEY_ID": "me", "AWS_SECRET_ACCESS_KEY": "$(id) é"}
    assert calls == ["get backuprepositories", "get secrets", "get secrets"]


@pytest.mark.usefixtures("calls")
def test_without_a_path_the_only_one_is_listed_and_several_are_named(cli: Any) -> None:
    assert cli("get", "backups").code == 0
    assert [asked.location for asked in cli.asked] == ["s3:https://store/bucket"]

    declare(cli, "other", "/other")
    done = cli("get", "backups", "-c", "box")

    assert (done.code, "kubernetes:main, kubernetes:other" in done.err) == (3, True)
    assert "next: hasteward get backups --backups-path kubernetes:main --cluster box" in done.err


@pytest.mark.usefixtures("calls")
@pytest.mark.parametrize("command", ["ls -c box", "restore --snapshot 0123abcd"])
def test_without_a_path_a_backup_is_looked_up_in_the_only_one(cli: Any, command: str) -> None:
    cli(*command.split())
    assert {asked.location for asked in cli.asked} == {"s3:https://store/bucket"}

    declare(cli, "other", "/other")
    assert "give --backups-path" in cli(*command.split()).err


FILES = {"filesSecretRef": {"name": "files", "namespace": NAMESPACE}}


@pytest.mark.parametrize(
    ("location", "used"),
    [
        ("sftp:far:/restic", ["ssh-privatekey", "known_hosts"]),
        ("s3:https://store/bucket", ["ca.crt"]),
        ("gs:bucket:/", ["ca.crt", "key.json"]),
    ],
)
def test_a_backend_gets_its_own_files(cli: Any, calls: list[str], location: str, used: list[str]) -> None:
    keep(cli, "files", **{key: f"{key}\n" for key in ("ca.crt", "key.json", "ssh-privatekey", "known_hosts")})
    declare(cli, "main", location, **FILES)

    assert cli("get", "backups", *OF_MAIN).code == 0
    assert cli.asked[0].files == {key: key for key in used}


@pytest.mark.parametrize(
    ("location", "key", "lacks"),
    [
        ("sftp:far:/restic", "ssh-privatekey", "known_hosts"),
        ("rest:https://far/", "tls.crt", "tls.key"),
        ("rest:https://far/", "ca.pem", "ca.crt, or tls.crt and tls.key"),
    ],
)
def test_a_file_that_is_missing_is_named(
    cli: Any, calls: list[str], location: str, key: str, lacks: str
) -> None:
    keep(cli, "files", **{key: HUSH})
    declare(cli, "main", location, **FILES)

    done = cli("get", "backups", *OF_MAIN)

    assert (done.code, cli.asked) == (3, [])
    assert f"the Secret vault/files lacks {lacks}; its keys are {key}" in done.err


@pytest.mark.parametrize(
    ("location", "key"),
    [
        ("rclone::webdav,bearer_token_command=id:", "RCLONE_X"),
        ("rclone:far:", "RCLONE_CONFIG_FAR_SSH"),
        ("rclone:far:", "RCLONE_PASSWORD_COMMAND"),
    ],
)
def test_rclone_is_not_told_to_run_a_program(cli: Any, calls: list[str], location: str, key: str) -> None:
    keep(cli, "rclone", **{key: "id"})
    declare(cli, "main", location, envSecretRef={"name": "rclone", "namespace": NAMESPACE})

    done = cli("get", "backups", *OF_MAIN)

    assert (done.code, cli.asked, "run a program" in done.err) == (3, [], True)


def test_without_credentials_of_its_own_it_has_those_of_the_environment(cli: Any, calls: list[str]) -> None:
    declare(cli, "cloud", "s3:https://store/bucket")

    assert cli("get", "backups", "--backups-path", "kubernetes:cloud").code == 0
    assert cli.asked[0].credentials is None


def test_a_flag_overrides_the_object_and_the_environment_does_not(
    cli: Any, calls: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("RESTIC_PASSWORD", "of another")
    cli("get", "backups", *OF_MAIN)
    cli("get", "backups", *OF_MAIN, "--restic-password-secret", f"{NAMESPACE}/restic/other")

    assert [one.value.strip() for one in cli.secrets] == [HUSH, "x"]


def test_a_copy_between_two_declared_repositories_uses_each_ones_credentials(
    cli: Any, calls: list[str]
) -> None:
    keep(cli, "far", password="far away")
    declare(cli, "far", "/mnt/far", "far")

    cli("copy", *OF_MAIN, "--to", "kubernetes:far", "--to", "/mnt/near", "--dry-run")

    assert [
        (one.location, secret.value.strip()) for one, secret in zip(cli.asked, cli.secrets, strict=True)
    ] == [
        ("s3:https://store/bucket", HUSH),
        ("/mnt/far", "far away"),
        ("/mnt/near", "open sesame"),
    ]
    assert [one.credentials is None for one in cli.asked] == [False, True, True]


def test_the_next_command_names_it_as_it_was_named(cli: Any, calls: list[str]) -> None:
    def missing(call: str) -> None:
        (asked,) = cli.asked
        raise RepositoryMissing("there is none", hint=command_for(asked.location, asked.words, "init"))

    cli.repository.on_call = missing

    done = cli("get", "backups", *OF_MAIN)

    assert done.code == 10
    assert "  next: hasteward init --backups-path kubernetes:main\n" in done.err


@pytest.mark.parametrize(
    ("spec", "words"),
    [
        ({"holder": "gone"}, "the Secret vault/gone does not exist"),
        ({"envSecretRef": {"name": "gone", "namespace": NAMESPACE}}, "the Secret vault/gone does not exist"),
        (
            {"envSecretRef": {"name": "restic", "namespace": NAMESPACE}},
            "no variable that restic uses for s3; its keys are other, password",
        ),
        (
            {"passwordSecretRef": {"name": "restic", "namespace": NAMESPACE, "key": "pass"}},
            "has no key 'pass'",
        ),
        (
            {"passwordSecretRef": {"name": "../x", "namespace": NAMESPACE}},
            "spec.restic.passwordSecretRef.name",
        ),
        ({"repository": "backups"}, "is neither an absolute path nor a URL"),
        ({"repository": "sftp:me@-oProxyCommand=id:/x"}, "is neither an absolute path nor a URL"),
        ({"repository": "rclone:--config=x"}, "is neither an absolute path nor a URL"),
        ({"repository": "/a\nb"}, "is neither an absolute path nor a URL"),
        ({"repository": "kubernetes:main"}, "is neither an absolute path nor a URL"),
    ],
)
def test_what_is_wrong_with_it_is_said_and_nothing_is_opened(
    spec: dict[str, Any], words: str, cli: Any, calls: list[str]
) -> None:
    declare(cli, "main", **({"location": "s3:https://store/bucket"} | spec))

    done = cli("get", "backups", *OF_MAIN)

    assert (done.code, cli.asked) == (3, [])
    assert words in done.err
    assert "BackupRepository main" in done.err
    assert HUSH not in done.err


def test_an_unknown_name_lists_the_existing_ones(cli: Any, calls: list[str]) -> None:
    done = cli("backup", "-e", "toy", "-n", "db", "-c", "box", "--backups-path", "kubernetes:mian")

    assert done.code == 3
    assert done.err == "error: there is no BackupRepository mian\n  hint: there are: main\n"
    for name in ("", "../x", "a b"):
        assert cli("get", "backups", "--backups-path", f"kubernetes:{name}").code == 3


def test_a_cluster_without_the_kind_and_a_missing_right_are_told_apart(cli: Any) -> None:
    def unknown(call: str) -> None:
        raise ApiNotFound("the API server does not serve it", code="kubernetes.kind_unknown")

    def denied(call: str) -> None:
        raise ApiForbidden("not allowed to get it", hint="grant: it")

    cli.kubernetes.on_call = unknown
    assert "next: kubectl apply --server-side -k deploy/crds" in cli("get", "backups", *OF_MAIN).err
    cli.kubernetes.on_call = denied
    done = cli("get", "backups", *OF_MAIN)
    assert (done.code, done.err) == (4, "error: not allowed to get it\n  hint: grant: it\n")


def test_a_table_of_the_configuration_file_may_name_it(
    cli: Any, calls: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "config.toml"
    file.write_text(
        'backups_path = "store"\n[repositories.store]\nbackups_path = "kubernetes:main"\n[jobs.prune]\n'
    )
    monkeypatch.setenv("HASTEWARD_CONFIG", str(file))
    monkeypatch.delenv("RESTIC_PASSWORD")

    assert cli("get", "backups").code == 0
    assert cli("run", "--dry-run").code == 0
    assert [one.name for one in cli.asked] == ["kubernetes:main"] * 2
    assert [one.value.strip() for one in cli.secrets] == [HUSH] * 2

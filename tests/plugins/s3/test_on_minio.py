"""Locks and `recover` on MinIO, whose responses differ from SeaweedFS's; real command and restic."""

from __future__ import annotations

import hashlib
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any
from uuid import uuid4

import boto3
import pytest
from botocore.config import Config
from stores import Minio, minio_server, needs

from hasteward.app.front import PasswordText, RepositoryRequest
from hasteward.app.output.summary import parse
from hasteward.domain.errors import HastewardError
from hasteward_hosts.first_config.file import text_of
from hasteward_lab.repository import write_repository
from hasteward_restic.stores.credentials import Role, WebIdentity
from hasteward_s3.bucket import Bucket, ObjectLock
from hasteward_s3.client import credentials_from
from hasteward_s3.object_locks import protection

pytestmark = [pytest.mark.servers, needs("minio"), needs("minio-client")]
DEPLOY = Path(__file__).parents[3] / "plugins/s3/src/hasteward_s3/deploy"
REGION = "eu-north-7"
PASSWORD = "correct horse battery"
LOCK = ObjectLock("COMPLIANCE", 30)
#: the permissions that restic's manual lists
MINIMAL = ["s3:ListBucket", "s3:GetBucketLocation", "s3:GetObject", "s3:PutObject", "s3:DeleteObject"]


class Store:
    """The buckets `locked`, `versioned` and `plain`, and the accounts, by name."""

    def __init__(self, minio: Minio) -> None:
        self.url, self.folder = minio.url, minio.folder
        key, secret = minio.root.values()
        style = Config(s3={"addressing_style": "path"})
        self.root: Any = boto3.client(
            "s3",
            REGION,
            endpoint_url=self.url,
            aws_access_key_id=key,
            aws_secret_access_key=secret,
            config=style,
        )
        for name in ("locked", "versioned", "plain"):
            self.root.create_bucket(Bucket=name, ObjectLockEnabledForBucket=name == "locked")
        self.root.put_bucket_versioning(Bucket="versioned", VersioningConfiguration={"Status": "Enabled"})
        lock = json.loads((DEPLOY / "object-lock.json").read_text())
        self.root.put_object_lock_configuration(Bucket="locked", ObjectLockConfiguration=lock)
        policies = {
            name: (DEPLOY / f"{name}-policy.json").read_text().replace("BUCKET", "*")
            for name in ("backup", "administrator")
        }
        for name, actions in {"minimal": MINIMAL, "reader": [*MINIMAL, "s3:GetObjectRetention"]}.items():
            allowed = {"Effect": "Allow", "Action": actions, "Resource": ["arn:aws:s3:::*"]}
            policies[name] = json.dumps({"Version": "2012-10-17", "Statement": [allowed]})
        blind = json.loads(policies["administrator"])
        blind["Statement"] += [
            {"Effect": "Deny", "Action": ["s3:GetObject"], "Resource": ["arn:aws:s3:::*/data/*"]}
        ]
        policies["blind"] = json.dumps(blind)
        self.accounts = {name: minio.account(name, policy) for name, policy in policies.items()}
        self.templates = [self._template(name) for name in ("ours", "other")]

    def _template(self, name: str) -> dict[str, bytes]:
        """The files of a repository with one snapshot."""
        folder = write_repository(self.folder / name, PASSWORD)
        environment = {"PATH": os.environ["PATH"], "RESTIC_PASSWORD": PASSWORD}
        subprocess.run(
            ["restic", "--no-cache", "-q", "-r", folder, "backup", DEPLOY], env=environment, check=True
        )
        return {str(one.relative_to(folder)): one.read_bytes() for one in folder.rglob("*") if one.is_file()}


class Repository:
    """A repository in a bucket, named `vault` in a configuration file."""

    def __init__(self, store: Store, home: Path, bucket: str = "locked") -> None:
        self.store, self.home, self.bucket, self.prefix = store, home, bucket, uuid4().hex
        # restic cleans the path
        self.location = f"s3:{store.url}/{bucket}/./{self.prefix}//"
        self.put(store.templates[0])
        (home / "password").touch(0o600)
        (home / "password").write_text(PASSWORD)
        (home / "keys").touch(0o600)
        self.use("administrator")
        table = {
            "backups_path": self.location,
            "restic_password_file": "password",
            "credentials_file": "keys",
        }
        lines = [f'{key} = "{value if "://" in value else home / value}"' for key, value in table.items()]
        (home / "config.toml").write_text("\n".join(["[repositories.vault]", *lines]))

    def use(self, account: str) -> None:
        self.credentials = self.store.accounts[account]
        (self.home / "keys").write_text(
            "".join(f"{name}={value}\n" for name, value in self.credentials.items())
        )

    def put(self, files: Mapping[str, bytes]) -> None:
        for name, content in files.items():
            self.store.root.put_object(Bucket=self.bucket, Key=f"{self.prefix}/{name}", Body=content)

    def names(self) -> set[str]:
        listed = self.store.root.list_objects_v2(Bucket=self.bucket, Prefix=self.prefix)
        return {one["Key"].partition("/")[2] for one in listed.get("Contents", ())}

    def delete(self, names: set[str]) -> None:
        for name in names:
            self.store.root.delete_object(Bucket=self.bucket, Key=f"{self.prefix}/{name}")

    def hasteward(self, *words: str, **more: str) -> subprocess.CompletedProcess[str]:
        return self.pasted(shlex.join([*words, "--backups-path", "vault", "--config", "config.toml"]), **more)

    def pasted(self, line: str, **more: str) -> subprocess.CompletedProcess[str]:
        argv = [sys.executable, "-m", "hasteward.cli.main", *shlex.split(line.removeprefix("hasteward "))]
        environment = {"PATH": os.environ["PATH"], "HOME": str(self.home), **more}
        return subprocess.run(
            argv, env=environment, cwd=self.home, capture_output=True, text=True, check=False
        )

    def restic(self, *words: str) -> None:
        environment = {"PATH": os.environ["PATH"], "RESTIC_PASSWORD": PASSWORD, **self.credentials}
        subprocess.run(
            ["restic", "--no-cache", "-q", "-r", self.location, *words], env=environment, check=True
        )

    def recovered(self, when: str, *flags: str) -> tuple[int, set[str]]:
        done = self.hasteward("recover", "--to", when, "--output", "json", *flags)
        assert done.returncode == 0, done.stderr
        answer = json.loads(done.stdout)
        assert answer["warnings"] == []
        return answer["data"]["files"], set(answer["data"]["hidden"])


def moment() -> str:
    time.sleep(0.01)
    now = datetime.now(UTC).isoformat()
    time.sleep(0.01)
    return now


def named(folder: str, content: bytes) -> dict[str, bytes]:
    return {f"{folder}/{hashlib.sha256(content).hexdigest()}": content}


def commands(text: str) -> list[str]:
    return re.findall(r"next: (.*)", text)


@pytest.fixture(scope="module")
def store(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Store]:
    folder = tmp_path_factory.mktemp("minio")
    with minio_server(folder, REGION) as minio:
        yield Store(minio)
    shutil.rmtree(folder)


@pytest.fixture(autouse=True)
def own_surroundings(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """Keep the tests away from the host's own credentials and metadata service."""
    for name in [name for name in os.environ if name.startswith(("AWS_", "MINIO_", "RESTIC_"))]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")


@pytest.fixture
def repository(store: Store, tmp_path: Path) -> Repository:
    return Repository(store, tmp_path)


@pytest.fixture
def agent(store: Store) -> Iterator[str]:
    """Serves the administrator's keys, as a cloud's credential agent or STS does."""
    key, secret = store.accounts["administrator"].values()
    given = {"AccessKeyId": key, "SecretAccessKey": secret, "Expiration": "2999-01-01T00:00:00Z"}

    class Agent(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self._say(self.headers["Authorization"] == "a token", json.dumps(given | {"Token": ""}))

        def do_POST(self) -> None:
            asked = self.rfile.read(int(self.headers["Content-Length"]))
            fields = "".join(
                f"<{name}>{text}</{name}>" for name, text in (given | {"SessionToken": "t"}).items()
            )
            result = "AssumeRoleWithWebIdentityResult"
            text = f"<R><{result}><Credentials>{fields}</Credentials></{result}></R>"
            self._say(b"WebIdentityToken=a+token" in asked, text)

        def _say(self, allowed: bool, text: str) -> None:
            self.send_response(200 if allowed else 403)
            self.end_headers()
            self.wfile.write(text.encode())

        def log_message(self, *_arguments: object) -> None:
            """Suppress request logging."""

    with HTTPServer(("127.0.0.1", 0), Agent) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.05,))
        thread.start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()
        thread.join()


@pytest.mark.parametrize("way", ["stale profile", "profile", "process", "minio", "role", "pod identity"])
def test_credentials_that_restic_takes_extend_the_locks(
    way: str, repository: Repository, agent: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    key, secret = repository.credentials.values()
    printed = json.dumps({"Version": 1, "AccessKeyId": key, "SecretAccessKey": secret})
    (tmp_path / "printed").write_text(printed)
    (tmp_path / "token").write_text("a token")
    (tmp_path / "profiles").write_text(
        f"[profile]\naws_access_key_id={key}\naws_secret_access_key={secret}\n"
        f"[process]\ncredential_process=cat {tmp_path}/printed\n"
    )
    from_file = {"AWS_SHARED_CREDENTIALS_FILE": f"{tmp_path}/profiles", "AWS_PROFILE": way}
    variables = {
        "stale profile": {**repository.credentials, "AWS_PROFILE": "gone", "AWS_REGION": "elsewhere"},
        "profile": from_file,
        "process": from_file,
        "minio": {"MINIO_ACCESS_KEY": key, "MINIO_SECRET_KEY": secret},
        "role": {
            **repository.credentials,
            "AWS_DEFAULT_REGION": REGION,
            "RESTIC_AWS_ASSUME_ROLE_ARN": "arn:x",
            "RESTIC_AWS_ASSUME_ROLE_STS_ENDPOINT": repository.store.url,
        },
        "pod identity": {
            "AWS_CONTAINER_CREDENTIALS_FULL_URI": agent,
            "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": f"{tmp_path}/token",
        },
    }[way]
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    bucket = Bucket(repository.location, {"AWS_DEFAULT_REGION": REGION} if way == "pod identity" else None)
    later = datetime.now(UTC) + timedelta(days=5)

    assert bucket.lock() == LOCK
    assert bucket.extend_locks(bucket.files(), LOCK, later) == len(repository.names())
    assert {(bucket.locked_until(one) or later).date() for one in bucket.files()} == {
        (later + timedelta(days=30)).date()
    }


def test_the_token_of_a_service_account_is_exchanged_for_keys(agent: str, tmp_path: Path) -> None:
    (tmp_path / "token").write_text("a token\n")
    source = WebIdentity(str(tmp_path / "token"), Role(agent, "", {"RoleArn": "arn", "RoleSessionName": "s"}))

    assert credentials_from(source, {}).access_key == "administrator"


@pytest.mark.parametrize(
    ("variables", "code"),
    [({}, "repository.no_credentials"), ({"MINIO_ACCESS_KEY": "a", "MINIO_SECRET_KEY": "b"}, "store.denied")],
)
def test_missing_or_wrong_credentials_are_named(store: Store, variables: dict[str, str], code: str) -> None:
    with pytest.raises(HastewardError) as told:
        Bucket(f"s3:{store.url}/locked", variables).lock()

    assert told.value.code == code


def test_a_longer_lock_or_a_stricter_one_is_no_failure(repository: Repository) -> None:
    bucket, now = Bucket(repository.location, repository.credentials), datetime.now(UTC)
    files = bucket.files()

    assert bucket.extend_locks(files, ObjectLock("COMPLIANCE", 1), now) == len(files)
    assert bucket.extend_locks(files, ObjectLock("GOVERNANCE", 60), now) == len(files)
    assert (bucket.locked_until(files[0]) or now) > now + timedelta(days=59)


@pytest.mark.parametrize(("account", "safe"), [("backup", True), ("administrator", True), ("minimal", False)])
def test_the_policies_that_we_ship_let_nobody_remove_a_version(
    store: Store, tmp_path: Path, account: str, safe: bool
) -> None:
    repository = Repository(store, tmp_path, "versioned")
    repository.use(account)
    repository.put({"locks/x": b""})
    bucket = Bucket(repository.location, repository.credentials)
    (lock,) = Bucket(repository.location, store.accounts["backup"]).versions("locks/")
    key, secret = repository.credentials.values()
    client = boto3.client(
        "s3", REGION, endpoint_url=store.url, aws_access_key_id=key, aws_secret_access_key=secret
    )

    assert bucket.hide([lock]) == 1
    assert bucket.may_remove_versions() is not safe
    if safe:
        with pytest.raises(store.root.exceptions.ClientError, match="AccessDenied"):
            client.delete_object(Bucket="versioned", Key=lock.path, VersionId=lock.id)


def test_doctor_finds_the_backups_protected(repository: Repository) -> None:
    asked = RepositoryRequest(repository.location, PasswordText(""), repository.store.accounts["backup"])

    assert [good for good, _, _ in protection(asked, datetime.now(UTC))] == [True, True, True]


def test_doctor_warns_of_a_bucket_without_locks(store: Store, tmp_path: Path) -> None:
    location = Repository(store, tmp_path, "plain").location
    asked = RepositoryRequest(location, PasswordText(""), store.accounts["administrator"])

    assert [good for good, _, _ in protection(asked, datetime.now(UTC))] == [False]


@pytest.mark.parametrize(("account", "prunes"), [("backup", False), ("administrator", True)])
def test_a_first_configuration_prunes_only_if_its_account_may(
    repository: Repository, account: str, prunes: bool
) -> None:
    repository.use(account)
    names = repository.names()

    assert Bucket(repository.location, repository.credentials).may_hide_files() is prunes
    assert ("[jobs.prune]" in text_of({}, "", [], append_only=not prunes)) is prunes
    assert repository.names() == names


@pytest.mark.parametrize(
    ("bucket", "account", "status", "warnings"),
    [
        ("locked", "administrator", 0, []),
        ("plain", "minimal", 0, []),
        ("versioned", "minimal", 0, ["prune.locks"]),
        ("locked", "reader", 5, []),
        ("locked", "backup", 5, []),
    ],
)
def test_a_prune_fails_if_there_are_locks_that_it_cannot_extend(
    store: Store, tmp_path: Path, bucket: str, account: str, status: int, warnings: list[str]
) -> None:
    repository = Repository(store, tmp_path, bucket)
    repository.use(account)
    told = {"HASTEWARD_SUMMARY": "summary", "HASTEWARD_HOOK_VERBS": "prune"}
    told["HASTEWARD_ERROR_HOOK"] = "sh -c 'echo $HASTEWARD_ERROR >hook'"

    done = repository.hasteward("prune", "--output", "json", **told)

    answer, summary = json.loads(done.stdout), parse((tmp_path / "summary").read_text())
    errors = ["prune.locks"] if status else []
    assert (done.returncode, [one["code"] for one in answer["warnings"]]) == (status, warnings), done.stdout
    assert [one["code"] for one in answer["errors"]] == errors
    assert summary is not None
    assert summary.error.split() == errors
    assert [one.read_text().strip() for one in tmp_path.glob("hook")] == errors


def test_files_that_may_not_be_read_are_not_called_damaged(repository: Repository) -> None:
    repository.use("blind")

    done = repository.hasteward("check", "--read-data", "--output", "json")

    assert (done.returncode, [one["code"] for one in json.loads(done.stdout)["errors"]]) == (
        4,
        ["check.denied"],
    )


def test_newer_files_that_restic_cannot_read_are_hidden_and_a_newer_backup_stays(
    repository: Repository,
) -> None:
    when, before = moment(), repository.names()
    repository.restic("backup", str(Path(__file__).parent / "conftest.py"))
    sound = repository.names()
    newer = sound - before
    repository.delete({name for name in newer if name.startswith("data/")})
    repository.put({name: b"overwritten" for name in newer if name.startswith("index/")})
    other = {name: data for name, data in repository.store.templates[1].items() if name.count("/") == 1}
    key = json.loads(next(data for name, data in other.items() if name.startswith("keys/")))
    malformed = {f"{folder}/{'0' * 64}": os.urandom(99) for folder in ("keys", "index", "snapshots", "locks")}
    malformed |= named("index", b"short") | named("keys", json.dumps(key | {"p": 10**8}).encode())
    foreign = other | named("locks", os.urandom(99))
    harmless = named("data/ab", b"x") | {"index/notes.txt": b"x"}
    repository.put(malformed | foreign | harmless)
    broken = repository.names()

    planned = repository.recovered(when, "--dry-run")
    assert repository.names() == broken
    done = repository.recovered(when)

    assert (planned, done) == ((len(newer) - 1, set(malformed)), (len(newer) - 1, {*malformed, *foreign}))
    assert repository.names() == sound | set(harmless)
    repository.restic("check")


def test_a_stray_file_is_not_deleted_from_a_bucket_without_versions(store: Store, tmp_path: Path) -> None:
    repository = Repository(store, tmp_path, "plain")
    when = moment()
    repository.put(stray := named("index", b"short"))

    done = repository.hasteward("recover", "--to", when)

    assert (done.returncode, set(stray) <= repository.names()) == (1, True)
    assert f"restic cannot read {next(iter(stray))}" in done.stderr


@pytest.mark.long
def test_after_a_wipe_every_hint_leads_to_recover_and_runs_as_printed(repository: Repository) -> None:
    before = repository.names()
    repository.put({name: b"encrypted" for name in before if name.startswith("data/")})
    repository.delete(before)

    missing = repository.hasteward("get", "backups")
    refused = repository.hasteward("init")
    too_late = repository.hasteward("recover", "--to", moment())

    assert (missing.returncode, refused.returncode, too_late.returncode) == (10, 21, 3)
    (recover,) = commands(missing.stderr)
    assert recover.startswith("hasteward recover --backups-path vault --to ")
    assert commands(too_late.stderr) == [recover]
    again, anew = commands(refused.stderr)
    assert again == recover
    # even if a new repository was created on top of it
    assert repository.pasted(anew).returncode == 0
    (check,) = commands(repository.pasted(recover).stdout)
    assert repository.pasted(f"{check} --read-data").returncode == 0
    assert {name for name in repository.names() if name.startswith("keys/")} < before <= repository.names()

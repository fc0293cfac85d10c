"""Two repositories on real servers in one run: each receives only its own credentials."""

from __future__ import annotations

import base64
import re
import subprocess
from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest
from fault_sweep.rest_server import Backend
from stores import ALL_PERMISSIONS, needs, rest_server, s3_server

from hasteward.app.front import InitRequest, PasswordText, RepositoryRequest, run
from hasteward.domain.errors import DependencyError, HastewardError, InvalidInput
from hasteward.domain.snapshots.listing import SnapshotTags
from hasteward_commands.copy.request import CopyRequest
from hasteward_restic.pair import RCLONE, reading_from, require_separate_credentials
from hasteward_restic.password import Password
from hasteward_restic.process import Launcher
from hasteward_restic.program import ResticProgram
from hasteward_restic.repository import ResticRepository

PAGE = (Path(__file__).parents[3] / "docs/reference/repositories.md").read_text(encoding="utf-8")
S3 = {
    "first": {"AWS_ACCESS_KEY_ID": "first", "AWS_SECRET_ACCESS_KEY": "first-secret"},
    "second": {"AWS_ACCESS_KEY_ID": "second", "AWS_SECRET_ACCESS_KEY": "second-secret"},
}


@pytest.fixture(autouse=True)
def own_state(monkeypatch: pytest.MonkeyPatch, tmp_path: Path, environment: dict[str, str]) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setenv("XDG_CACHE_HOME", environment["XDG_CACHE_HOME"])


def asked(location: str, credentials: Mapping[str, str] | None) -> RepositoryRequest:
    return RepositoryRequest(
        location, PasswordText(f"of {location}"), credentials=credentials, stall_seconds=60
    )


def fill(program: ResticProgram, request: RepositoryRequest, tags: SnapshotTags) -> None:
    password = Password(lambda: f"of {request.location}")
    repository = ResticRepository(request.location, password, program, credentials=request.credentials)
    when = datetime(2026, 3, 1, tzinfo=UTC)
    with repository.save("shop/pg/dump.sql", tags, when, stall_seconds=60) as stream:
        stream.write(b"select 1;")
        stream.commit()


@needs("restic-rest-server")
def test_a_rest_server_receives_only_its_own_credentials(
    tmp_path: Path, program: ResticProgram, tags: SnapshotTags
) -> None:
    (tmp_path / "source").mkdir()
    (tmp_path / "target").mkdir()
    backend = Backend(tmp_path / "target")
    login = {"RESTIC_REST_USERNAME": "me", "RESTIC_REST_PASSWORD": "here/it:is @1"}
    with rest_server(tmp_path / "source", {"me": login["RESTIC_REST_PASSWORD"]}) as url:
        source = asked(f"rest:{url}/", login)
        target = asked(backend.url, {"RESTIC_REST_USERNAME": "you", "RESTIC_REST_PASSWORD": "there"})
        run(InitRequest(source)).result()
        fill(program, source, tags)
        run(InitRequest(target, like=source)).result()

        done = run(CopyRequest(source, (target,))).result()

    backend.stop()
    assert len(done.targets[0].copied) == 1
    assert backend.shown == {"Basic " + base64.b64encode(b"you:there").decode()}


@needs("weed")
@needs("rclone")
@pytest.mark.long
def test_between_two_accounts_of_s3_each_of_which_sees_its_own_bucket(
    tmp_path: Path, program: ResticProgram, tags: SnapshotTags
) -> None:
    may = [f"{what}:bucket-of-second" for what in ("Read", "Write", "List", "Tagging")]
    with s3_server(
        tmp_path, {"first": ("first-secret", ALL_PERMISSIONS), "second": ("second-secret", may)}
    ) as url:
        source, target = (asked(f"s3:{url}/bucket-of-{name}/pg", S3[name]) for name in S3)
        run(InitRequest(source)).result()
        fill(program, source, tags)
        # The second account may not create its bucket, so the administrator does.
        run(InitRequest(asked(f"s3:{url}/bucket-of-second/other", S3["first"]))).result()
        run(InitRequest(target, like=source)).result()

        done = run(CopyRequest(source, (target,))).result()
        back = run(CopyRequest(target, (source,))).result()

    assert len(done.targets[0].copied) == 1
    assert (back.targets[0].copied, back.targets[0].there) == ((), 1)


def launcher(location: str, **environment: str) -> Launcher:
    return Launcher(ResticProgram("restic", "0.19"), location, Password(lambda: "pw"), environment)


def test_what_only_one_side_needs_is_left_as_it_is() -> None:
    source = launcher("/backups", AWS_ACCESS_KEY_ID="none of its business", HOME="/home/me")
    target = launcher("s3:https://s3.example/b", AWS_ACCESS_KEY_ID="k", RESTIC_CACERT="ca", HOME="/home/me")

    pair = reading_from(target, source)

    assert (pair.source, pair.location) == ("/backups", "s3:https://s3.example/b")
    assert pair.environment == {"AWS_ACCESS_KEY_ID": "k", "RESTIC_CACERT": "ca", "HOME": "/home/me"}


def test_of_two_accounts_the_one_whose_keys_are_known_goes_through_rclone(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("shutil.which", lambda name: f"/usr/bin/{name}")
    keys = {"AWS_ACCESS_KEY_ID": "k", "AWS_SECRET_ACCESS_KEY": "s", "AWS_DEFAULT_REGION": "eu-west-1"}
    profile = launcher("s3:s3.amazonaws.com/one/pg", AWS_PROFILE="mine")

    pair = reading_from(launcher("s3:s3.amazonaws.com/two/pg", **keys), profile)

    assert (pair.source, pair.location) == ("s3:s3.amazonaws.com/one/pg", "rclone:hasteward:two/pg")
    assert pair.environment == {
        "AWS_PROFILE": "mine",
        "RCLONE_CONFIG_HASTEWARD_TYPE": "s3",
        "RCLONE_CONFIG_HASTEWARD_PROVIDER": "AWS",
        "RCLONE_CONFIG_HASTEWARD_ENDPOINT": "https://s3.amazonaws.com",
        "RCLONE_CONFIG_HASTEWARD_ACCESS_KEY_ID": "k",
        "RCLONE_CONFIG_HASTEWARD_SECRET_ACCESS_KEY": "s",
        "RCLONE_CONFIG_HASTEWARD_REGION": "eu-west-1",
        "RCLONE_CONFIG_HASTEWARD_ENV_AUTH": "false",
        "RCLONE_CONFIG_HASTEWARD_NO_CHECK_BUCKET": "true",
    }


@pytest.mark.parametrize(
    ("source", "target", "kind", "words"),
    [
        (
            launcher("b2:one", B2_ACCOUNT_ID="1"),
            launcher("b2:two", B2_ACCOUNT_ID="2"),
            InvalidInput,
            "two accounts of b2",
        ),
        (
            launcher("s3:h/one", AWS_PROFILE="1"),
            launcher("s3:h/two", AWS_PROFILE="2"),
            InvalidInput,
            "the keys of s3:h/two are not known",
        ),
        (
            launcher("s3:h/one", AWS_ACCESS_KEY_ID="1", AWS_SECRET_ACCESS_KEY="1"),
            launcher("s3:h/two", AWS_ACCESS_KEY_ID="2", AWS_SECRET_ACCESS_KEY="2"),
            DependencyError,
            "without the program rclone",
        ),
    ],
    ids=["b2", "s3 without keys", "without rclone"],
)
def test_what_restic_cannot_keep_apart_is_refused(
    source: Launcher,
    target: Launcher,
    kind: type[HastewardError],
    words: str,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("shutil.which", lambda _: None)
    with pytest.raises(kind, match=re.escape(words)):
        reading_from(target, source)


@needs("rclone")
@pytest.mark.parametrize("backend", sorted(RCLONE))
def test_where_restic_supports_one_account_the_hint_names_an_rclone_backend(backend: str) -> None:
    kind, *needed = RCLONE[backend]
    one, other = (launcher(f"{backend}:{name}:/", **_account(backend, name)) for name in ("one", "two"))
    with pytest.raises(InvalidInput) as told:
        reading_from(one, other)

    variables = [f"RCLONE_CONFIG_OTHER_TYPE={kind}", *(f"RCLONE_CONFIG_OTHER_{name}" for name in needed)]
    assert told.value.hint.endswith(", ".join(variables))
    assert " | ".join(["", f"`{backend}:`", ", ".join(f"`{one}`" for one in variables), ""]).strip() in PAGE
    known = subprocess.run(["rclone", "help", "backend", kind], capture_output=True, text=True, check=False)
    if known.returncode == 0 and known.stdout:  # some builds have no Azure
        assert set(needed) <= set(
            re.findall(r"^- Env Var: +RCLONE_[A-Z0-9]+?_(\w+)$", known.stdout, re.MULTILINE)
        )


def _account(backend: str, name: str) -> dict[str, str]:
    variable = {"azure": "AZURE_ACCOUNT_NAME", "b2": "B2_ACCOUNT_ID", "gs": "GOOGLE_PROJECT_ID"}
    return {variable.get(backend, "OS_USERNAME"): name}


def test_two_remotes_of_rclone_do_not_disturb_each_other() -> None:
    one = launcher("rclone:one:b", RCLONE_CONFIG_ONE_TYPE="b2")
    two = launcher("rclone:two:b", RCLONE_CONFIG_TWO_TYPE="s3")

    assert reading_from(two, one).environment == {**one.environment, **two.environment}


@pytest.mark.parametrize(
    ("one", "other", "apart"),
    [
        ("/backups", "rest:https://h/", True),
        ("rest:https://h:1/a", "rest:https://h:1/b", True),
        ("rest:https://h:1/", "rest:https://h:2/", False),
        ("rest:https://me:pw@h:1/", "rest:https://h:2/", True),
        ("s3:s3.amazonaws.com/a", "s3:https://s3.eu-west-1.amazonaws.com/b", True),
        ("s3:s3.amazonaws.com/a", "s3:https://s3.example/b", False),
        ("b2:one", "b2:two", True),
    ],
)
def test_the_environments_credentials_are_shown_to_one_server_only(one: str, other: str, apart: bool) -> None:
    ours = {"AWS_ACCESS_KEY_ID": "k", "RESTIC_REST_PASSWORD": "p", "B2_ACCOUNT_ID": "b"}
    require_separate_credentials(one, other, {"HOME": "/home/me"})
    if apart:
        require_separate_credentials(one, other, ours)
        return
    with pytest.raises(InvalidInput, match="only one set of credentials"):
        require_separate_credentials(one, other, ours)


def test_a_password_that_restic_could_not_read_beside_another_is_refused() -> None:
    source = replace(launcher("/backups"), password=Password(lambda: "ends with a blank ", exact=True))

    with pytest.raises(InvalidInput, match="begins or ends with a space"):
        reading_from(launcher("/mnt/usb"), source)

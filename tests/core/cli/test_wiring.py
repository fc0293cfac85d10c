from __future__ import annotations

import os
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from command_lines import settings

from hasteward.app.front import World
from hasteward.app.world import Lazy
from hasteward.cli.main import main
from hasteward.cli.session import Session
from hasteward.cli.shared import BASIC, REPOSITORY
from hasteward.domain.errors import InvalidInput, Refused, WrongPassword
from hasteward.ports.kubernetes import ApiForbidden, ApiUnavailable
from hasteward.ports.storage import Secret
from hasteward_restic.pinned_repository import PinnedRepository
from hasteward_restic.storage.adapter import known_repositories
from hasteward_testing.repository import FakeRepository

NAMES = [one.name for one in (*BASIC, *REPOSITORY)]


def chosen(given: dict[str, str], environ: dict[str, str]) -> Secret:
    """The password with which a repository would be opened."""
    taken: list[Secret] = []

    def repository(_request: Any, secret: Secret) -> FakeRepository:
        taken.append(secret)
        return FakeRepository()

    found = settings(NAMES, {"backups_path": "/nowhere", **given}, environ)
    session = Session("get backups", found, arguments={}, world=World(repository=repository))
    session.execution.repository(session.repository())
    return taken[0]


@pytest.fixture
def file(tmp_path: Path) -> str:
    path = tmp_path / "password"
    path.write_text("from the file\n")
    return str(path)


def test_the_place_of_the_password_has_priority_over_its_text(file: str) -> None:
    text, env_file = {"RESTIC_PASSWORD": "text"}, {"RESTIC_PASSWORD_FILE": file}

    assert chosen({}, text).value == "text"
    assert chosen({}, env_file).value == "from the file"
    assert chosen({}, text | env_file).value == "from the file"
    assert chosen({"restic_password": "flag"}, env_file).value == "flag"
    assert chosen({"restic_password_file": file}, text).value == "from the file"
    with pytest.raises(InvalidInput, match="exclude"):
        chosen({"restic_password_file": file, "restic_password": "flag"}, {})


def test_the_file_may_be_a_pipe() -> None:
    reader, writer = os.pipe()
    os.write(writer, b"piped\n")
    os.close(writer)
    try:
        assert chosen({"restic_password_file": f"/dev/fd/{reader}"}, {}).value == "piped"
    finally:
        os.close(reader)


def test_an_empty_or_missing_file_is_no_password(tmp_path: Path) -> None:
    (tmp_path / "empty").write_text("\n")
    for name in ("empty", "absent"):
        with pytest.raises(InvalidInput, match=name):
            chosen({"restic_password_file": str(tmp_path / name)}, {})


def test_the_repr_of_a_secret_does_not_show_it() -> None:
    assert "hush" not in repr(Secret("hush", "RESTIC_PASSWORD"))


def test_the_flag_warns_once(cli: Any, there: tuple[str, ...]) -> None:
    done = cli("backup", *there, "--restic-password", "visible", "--output", "json")

    codes = [warning["code"] for warning in done.envelope["warnings"]]
    assert codes.count("password.argv") == 1
    assert cli.secrets == [Secret("visible", "--restic-password")]
    assert "password.argv" not in cli("backup", *there, "--output", "json").out


@pytest.mark.parametrize(
    ("mode", "codes"), [(0o640, ["password.mode"]), (0o604, ["password.mode"]), (0o600, [])]
)
def test_a_password_file_that_others_may_read_warns_once(
    mode: int, codes: list[str], cli: Any, there: tuple[str, ...], file: str
) -> None:
    Path(file).chmod(mode)

    done = cli("backup", *there, "--restic-password-file", file, "--output", "json")

    assert [one["code"] for one in done.envelope["warnings"] if one["code"] != "toy.worn"] == codes


def test_a_wrong_password_names_the_one_source_that_was_used(
    cli: Any, there: tuple[str, ...], file: str
) -> None:
    def wrong(_call: str) -> None:
        raise WrongPassword("it does not open", hint="any of them")

    cli.repository.on_call = wrong

    for more, source in (((), "RESTIC_PASSWORD"), (("--restic-password-file", file), file)):
        done = cli("backup", *there, *more)
        assert done.code == 12
        assert f"  hint: the password was taken from {source}; " in done.err


def test_adapters_are_created_on_first_use() -> None:
    built: list[int] = []

    def build() -> str:
        built.append(1)
        return "text"

    lazy = Lazy(build)
    assert built == []
    assert lazy.upper() == lazy.upper() == "TEXT"
    assert built == [1]


def test_an_adapter_that_several_threads_need_is_created_once() -> None:
    built: list[int] = []

    def build() -> str:
        time.sleep(0.05)
        built.append(1)
        return "text"

    lazy = Lazy(build)
    with ThreadPoolExecutor(4) as pool:
        assert set(pool.map(lambda _: lazy.upper(), range(4))) == {"TEXT"}
    assert built == [1]


def test_input_is_checked_first_then_the_repository_then_the_rights(cli: Any, there: tuple[str, ...]) -> None:
    cli.repository.exists = False
    assert cli("backup", *there, "-e", "nope").code == 3
    assert cli("backup", *there, "-c", "../box").code == 3
    assert cli.secrets == []
    assert cli("backup", *there).code == 10
    assert cli.connected == 1
    cli.kubernetes.denied = {("create", "pods/exec")}
    assert cli("restore", *there).code == 10


def test_another_repository_at_the_same_place_is_refused() -> None:
    seen: dict[str, str] = {}

    def check(location: str, identity: str) -> None:
        if seen.setdefault(location, identity) != identity:
            raise Refused("it changed")

    store = FakeRepository(exists=False)
    remembered = PinnedRepository(store, "/place", check)
    assert remembered.init().id == remembered.open().id == seen["/place"]
    assert remembered.snapshots() == []
    seen["/place"] = "another"
    with pytest.raises(Refused):
        PinnedRepository(store, "/place", check).open()


def test_with_force_a_repository_that_was_removed_can_be_created_again(
    cli: Any, store: tuple[str, ...]
) -> None:
    """A new one was made, "nothing was touched" was said, and a file had to be edited to use it."""
    there, known = FakeRepository(exists=False), known_repositories()
    known.check(store[1], "a" * 64)

    def hasteward(*words: str) -> int:
        found = PinnedRepository(there, store[1], known.check, known.require_new)
        return main([*words, *store], replace(cli.world, repository=lambda *_: found))

    assert (hasteward("init"), there.exists) == (21, False)
    assert [hasteward("init", "--force"), hasteward("get", "backups")] == [0, 0]


def test_if_missing_creates_a_repository_once_and_not_in_the_place_of_a_lost_one(
    cli: Any, store: tuple[str, ...]
) -> None:
    there, known = FakeRepository(exists=False), known_repositories()

    def init(*words: str) -> int:
        found = PinnedRepository(there, store[1], known.check, known.require_new)
        return main(["init", *words, *store], replace(cli.world, repository=lambda *_: found))

    assert [init("--if-missing"), init("--if-missing"), init("--if-missing", "--dry-run"), init()] == [
        0,
        0,
        0,
        3,
    ]
    there.exists = False
    assert (init("--if-missing"), there.exists) == (21, False)


def test_a_repository_is_opened_once_per_run() -> None:
    calls: list[str] = []
    remembered = PinnedRepository(FakeRepository(on_call=calls.append), "/place", lambda *_: None)

    assert remembered.open() == remembered.open()
    assert calls == ["open"]


@pytest.mark.parametrize("verb", ["backup", "restore"])
def test_a_missing_right_is_reported_before_the_run_starts(
    verb: str, cli: Any, there: tuple[str, ...]
) -> None:
    cli.kubernetes.denied = {("create", "pods/exec"), ("update", "leases")}

    done = cli(verb, *there)

    assert done.code == 4
    assert "create pods/exec, update leases.coordination.k8s.io" in done.err
    assert "the Role in docs/operate/security.md" in done.err
    assert cli.toy.given == []


@pytest.mark.parametrize("verb", ["backup", "triage"])
def test_an_api_that_cannot_be_reached_is_reported_before_the_engine_starts(
    verb: str, cli: Any, there: tuple[str, ...]
) -> None:
    def away(_call: str) -> None:
        raise ApiUnavailable("nobody answers")

    cli.kubernetes.on_call = away
    done = cli(verb, *(there if verb == "backup" else there[:6]))

    assert done.code == 4
    assert "error: nobody answers" in done.err
    assert cli.toy.given == []


def test_without_the_right_to_ask_for_rights_the_run_continues(cli: Any, there: tuple[str, ...]) -> None:
    def mute(call: str) -> None:
        if call.startswith("may"):
            raise ApiForbidden("no questions")

    cli.kubernetes.on_call = mute

    assert cli("backup", *there).code == 0


def test_the_namespace_of_the_context_is_the_default(tmp_path: Path) -> None:
    """As in kubectl. For a process behind --via, the namespace is its host's name."""
    file = tmp_path / "config"
    contexts = "[{name: a, context: {namespace: shop}}, {name: b, context: {cluster: c}}]"
    file.write_text(f"{{current-context: a, contexts: {contexts}}}")
    names = [*(one.name for one in BASIC), "engine", "kubeconfig", "context", "via"]

    def found(**given: str) -> str:
        chosen = settings(names, {"kubeconfig": str(file), **given}, {})
        return Session("triage", chosen, arguments={}).namespace

    assert (found(), found(context="b"), found(context="c"), found(via="ssh db1")) == (
        "shop",
        "",
        "",
        "db1",
    )
    file.unlink()
    assert found() == ""

from __future__ import annotations

import json
from typing import Any

import pytest

from hasteward import PhaseStarted, hookimpl
from hasteward.domain import errors
from hasteward.domain.capability import Capability
from hasteward.domain.errors import ExitCode, HastewardError, RunFailed
from hasteward.ports.kubernetes import ApiForbidden, StreamStalled

RAISED: list[tuple[HastewardError, ExitCode, str]] = [
    (errors.RunFailed("it failed"), ExitCode.FAILED, "failed"),
    (errors.InvalidInput("it is wrong"), ExitCode.INVALID, "validation"),
    (errors.DependencyError("it is away"), ExitCode.DEPENDENCY, "dependency"),
    (ApiForbidden("not allowed"), ExitCode.DEPENDENCY, "permission"),
    (errors.RepositoryMissing("no repository"), ExitCode.NO_REPOSITORY, "environment"),
    (errors.RepositoryLocked("locked"), ExitCode.REPOSITORY_LOCKED, "transient"),
    (errors.WrongPassword("no"), ExitCode.WRONG_PASSWORD, "environment"),
    (errors.Refused("no", hint="do this"), ExitCode.REFUSED, "safety"),
    (errors.Unproven("not proven"), ExitCode.UNPROVEN, "proof"),
    (errors.ExecLost("cut"), ExitCode.DEPENDENCY, "dependency"),
    (errors.Interrupted("stopped"), ExitCode.INTERRUPTED, "interrupted"),
    (StreamStalled("still"), ExitCode.FAILED, "failed"),
]


def named(parameter: Any) -> str:
    return type(parameter).__name__ if isinstance(parameter, HastewardError) else ""


@pytest.mark.parametrize(("error", "code", "category"), RAISED, ids=named)
def test_every_error_has_its_exit_code_and_one_line(
    error: HastewardError, code: ExitCode, category: str, cli: Any, where: tuple[str, ...]
) -> None:
    cli.toy.trouble = error

    done = cli("triage", *where)

    assert done.code == code
    assert done.out == ""
    lines = [line for line in done.err.splitlines() if not line.startswith("triage:")]
    assert lines[0] == f"error: {error.message}"
    assert lines[1:] == ([f"  hint: {error.hint}"] if error.hint else [])


@pytest.mark.parametrize(("error", "code", "category"), RAISED, ids=named)
def test_every_error_has_its_envelope(
    error: HastewardError, code: ExitCode, category: str, cli: Any, where: tuple[str, ...]
) -> None:
    cli.toy.trouble = error

    done = cli("triage", *where, "--output", "json")

    envelope = done.envelope
    assert done.code == envelope["exitCode"] == code
    assert envelope["success"] is False
    assert envelope["data"] is None
    assert envelope["errors"] == [
        {
            "code": error.code,
            "category": category,
            "message": error.message,
            "hint": error.hint,
            "retryable": error.retryable,
        }
    ]
    assert f"error: {error.message}" in done.err.splitlines()


def test_success_ends_with_0(cli: Any, where: tuple[str, ...]) -> None:
    assert cli("triage", *where).code == ExitCode.OK


def test_unhealthy_ends_with_20(cli: Any, where: tuple[str, ...]) -> None:
    cli.machine.harm("stopped", "box-3")

    assert cli("triage", *where).code == ExitCode.UNHEALTHY


@pytest.mark.parametrize(
    "argv",
    [
        ("--nope",),
        ("backup", "--nope"),
        ("bakup",),
        ("get", "nothing"),
        ("backup", "word"),
        ("backup", "-e"),
        ("completion", "csh"),
        ("completion",),
        ("-n", "x", "engines"),
    ],
)
def test_a_command_line_that_cannot_be_parsed_ends_with_2(argv: tuple[str, ...], cli: Any) -> None:
    done = cli(*argv)

    assert done.code == ExitCode.USAGE
    assert done.out == ""
    first, second = done.err.splitlines()
    assert first.startswith("error: ")
    assert second.startswith("  next: hasteward")
    assert cli.connected == 0


def test_a_misspelt_command_gets_a_suggestion(cli: Any) -> None:
    assert "'backup'" in cli("bakup").err


@pytest.mark.parametrize("form", ["json", "jsonl"])
def test_usage_errors_have_an_envelope_too(form: str, cli: Any) -> None:
    done = cli("backup", "--nope", f"--output={form}")

    document = json.loads(done.out)
    assert document["exitCode"] == done.code == ExitCode.USAGE
    assert document["command"] == "backup"
    assert document["errors"][0]["category"] == "user"


def test_the_value_of_a_flag_is_not_taken_for_the_command(cli: Any) -> None:
    done = cli("--restic-password", "hunter2", "get", "backups", "--nope", "--output", "json")

    assert done.envelope["command"] == "get backups"
    assert "hunter2" not in done.out + done.err


def test_an_invalid_setting_has_an_envelope_too(cli: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HASTEWARD_OUTPUT", "json")

    done = cli("backup", "-i", "two")

    assert done.code == ExitCode.INVALID
    assert done.envelope["errors"][0]["code"] == "setting.invalid"


def test_an_internal_error_is_one_line(cli: Any, where: tuple[str, ...]) -> None:
    cli.toy.trouble = ZeroDivisionError("one\ntwo")

    done = cli("triage", *where)

    assert done.code == ExitCode.FAILED
    assert "error: internal error: ZeroDivisionError: one two" in done.err.splitlines()
    assert "Traceback" not in done.err


@pytest.mark.parametrize("trouble", [ZeroDivisionError("one"), RunFailed("the client has said no")])
def test_an_unforeseen_error_names_its_step_and_cluster_and_advises_no_repetition(
    cli: Any, there: tuple[str, ...], trouble: Exception
) -> None:
    @hookimpl
    def dump(context: Any) -> None:
        context.reporter.emit(PhaseStarted("dump", "table orders"))
        raise trouble

    cli.toy.dump = dump

    hint = cli("backup", *there, "--output", "json").envelope["errors"][0]["hint"]
    text = cli("backup", *there).err

    assert hint.partition("; ")[0] == "it failed at step dump (table orders) in toy/db/box"
    assert ("this is a bug at hasteward/" in hint) == isinstance(trouble, ZeroDivisionError)
    assert (text.count("at step"), "again" in text) == (1, False)


def test_a_failure_outside_any_step_leads_to_doctor(cli: Any, there: tuple[str, ...]) -> None:
    @hookimpl
    def dump() -> None:
        raise RunFailed("the client has said no")

    cli.toy.dump = dump

    done = cli("backup", *there)

    assert "it failed" not in done.err
    assert "  next: hasteward doctor -e toy -c box -n db" in done.err


def test_the_traceback_is_shown_only_with_verbose(cli: Any, where: tuple[str, ...]) -> None:
    cli.toy.trouble = ZeroDivisionError("one")

    assert "Traceback" in cli("triage", *where, "-v").err
    assert cli("triage", *where, "--output", "json").envelope["errors"][0]["category"] == "internal"


def test_a_message_is_one_line_without_escapes(cli: Any, where: tuple[str, ...]) -> None:
    cli.toy.trouble = errors.RunFailed("bad\nname \x1b[2J\x1b]0;x\x07 here")

    done = cli("triage", *where)

    assert "\x1b" not in done.err
    assert "error: bad name ?[2J?]0;x? here" in done.err.splitlines()


def test_the_password_is_in_no_message(cli: Any, there: tuple[str, ...]) -> None:
    cli.toy.trouble = errors.RunFailed("psql: open sesame was refused")

    for form in ("human", "json", "jsonl"):
        done = cli("backup", *there, "--output", form)
        assert done.code == ExitCode.FAILED
        assert "sesame" not in done.out + done.err
        assert "***" in done.err


def test_an_unknown_engine_names_those_that_are_there(cli: Any) -> None:
    done = cli("triage", "-e", "nope", "-n", "db", "-c", "box")

    assert done.code == ExitCode.INVALID
    assert "'nope'" in done.err
    assert "toy" in done.err


def test_without_an_engine_flag_the_installed_ones_are_named(cli: Any) -> None:
    done = cli("triage", "-n", "db", "-c", "box")

    assert done.code == ExitCode.INVALID
    assert "installed: toy" in done.err
    assert "HASTEWARD_ENGINE" in done.err


def test_without_any_engine_the_hint_is_to_install_one(cli: Any) -> None:
    cli.entries = []

    assert "install hasteward from" in cli("triage", "-e", "some", "-n", "db", "-c", "box").err
    done = cli("engines")
    assert done.code == 0
    assert "No engine is installed" in done.out
    assert "install hasteward from" in done.out


@pytest.mark.parametrize(
    ("missing", "flag", "variable"),
    [
        ("-n", "--namespace", "HASTEWARD_NAMESPACE"),
        ("-c", "--cluster", "HASTEWARD_CLUSTER"),
        ("--backups-path", "--backups-path", "HASTEWARD_BACKUPS_PATH"),
    ],
)
@pytest.mark.parametrize("verb", ["backup", "restore", "export"])
def test_a_missing_setting_is_named_with_every_way_to_set_it(
    verb: str, missing: str, flag: str, variable: str, cli: Any, there: tuple[str, ...]
) -> None:
    at = there.index(missing)
    argv = [*there[:at], *there[at + 2 :]]
    if verb == "export":
        argv += ["-o", "/nonexistent-but-not-reached"] if missing != "--backups-path" else ["-o", "-"]

    done = cli(verb, *argv)

    assert done.code == ExitCode.INVALID
    assert flag in done.err
    assert variable in done.err
    assert (cli.asked, cli.kubernetes.writes) == ([], [])


def test_a_missing_password_is_named(
    cli: Any, there: tuple[str, ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("RESTIC_PASSWORD")

    done = cli("backup", *there)

    assert done.code == ExitCode.INVALID
    assert "--restic-password-file" in done.err
    assert cli.secrets == []


def test_a_native_backup_of_an_engine_that_has_none_is_bad_input(cli: Any, where: tuple[str, ...]) -> None:
    cli.toy.lacks = (Capability.NATIVE,)

    done = cli("backup", *where, "-m", "native")

    assert done.code == ExitCode.INVALID
    assert "engine toy does not support native: not written yet" in done.err
    assert cli.connected == 0


@pytest.mark.parametrize(
    ("argv", "words"),
    [
        (("restore", "-m", "native"), "only the database's operator can restore its backups"),
        (("backup", "-m", "native", "-i", "2"), "--method native and -i exclude each other"),
    ],
)
def test_what_a_native_backup_cannot_do_is_refused_first(
    argv: tuple[str, ...], words: str, cli: Any, there: tuple[str, ...]
) -> None:
    done = cli(*argv, *there)

    assert done.code == ExitCode.INVALID
    assert words in done.err
    assert (cli.connected, cli.secrets) == (0, [])


def test_a_wrong_platform_is_a_clear_error(cli: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sys.platform", "darwin")

    done = cli("engines")

    assert done.code == ExitCode.DEPENDENCY
    assert "Linux" in done.err

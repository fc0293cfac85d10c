"""Common mistakes on the command line, and commands in answers that can be pasted."""

from __future__ import annotations

import os
import shlex
import subprocess
import sys
from typing import Any

import pytest

from hasteward.cli.paint import width
from hasteward.cli.render.console import Console, OutputMode
from hasteward.cli.render.event_printer import EventPrinter
from hasteward.cli.render.hints import hint_lines
from hasteward.cli.render.units import wrapped
from hasteward.domain.events import PhaseStarted, StepDone, Warned
from hasteward_testing.clock import VirtualClock

HELP = "Usage: hasteward triage"


@pytest.mark.parametrize("argv", [("help", "triage"), ("triage", "help"), ("-n", "db", "triage", "help")])
def test_help_works_as_a_word_too(argv: tuple[str, ...], cli: Any) -> None:
    done = cli(*argv)

    assert (done.code, done.out.startswith(HELP)) == (0, True)


def test_triage_accepts_the_cluster_without_its_flag(cli: Any) -> None:
    done = cli("-n", "db", "triage", "box", "-e", "toy", "-o", "json")

    assert done.data["cluster"] == {"engine": "toy", "namespace": "db", "name": "box"}


@pytest.mark.parametrize("command", ["restore", "export"])
def test_a_second_table_is_refused_instead_of_replacing_the_first(command: str, cli: Any) -> None:
    one = (command, "-e", "toy", "-c", "box", "-n", "db", "--database", "shop", "--table", "a")

    done = cli(*one, "--table", "b")

    assert (done.code, f"run one {command} for each table" in done.err) == (2, True)
    assert cli(*one, "--table", "a").code == cli(*one).code != 2


def test_a_command_that_changes_something_suggests_the_correct_line(cli: Any) -> None:
    done = cli("repair", "box", "-n", "db")

    assert done.code == 2
    assert "  next: hasteward repair -c box -n db\n" in done.err
    assert "hush" not in cli("restore", "--restic-password", "hush", "box").err


@pytest.mark.parametrize(
    ("argv", "words"),
    [
        (("triage", "-A"), "stats, serve, not of triage"),
        (("backup", "--repo=/x"), "Did you mean --backups-path?"),
        (("-r", "/x", "check"), "Did you mean --backups-path?"),
        (("get", "backups", "--repository", "/x"), "Did you mean --backups-path?"),
        (("undo", "--repo", "/x"), "takes no repository"),
        (("recover", "--at", "14:05"), "restore --at TIME"),
        (("recover", "-c", "box", "--at", "14:05"), "restore --at TIME"),
        (("recover", "shop"), "restore --at TIME"),
        (("status",), "Did you mean 'get status'?"),
        (("get", "snapshots"), "Did you mean 'get backups'?"),
        (("triage", "one", "two"), "'one two'"),
        (("triage", "one", "-c", "two"), "'one'"),
    ],
)
def test_command_names_of_other_tools_get_a_suggestion(argv: tuple[str, ...], words: str, cli: Any) -> None:
    done = cli(*argv)

    assert done.code == 2
    assert words in done.err


def test_recover_without_its_time_points_to_restore(cli: Any) -> None:
    done = cli("recover", "--backups-path", "/nowhere/store")

    assert (done.code, done.err.splitlines()[-1]) == (3, "  next: hasteward restore --help")


def test_an_unknown_engine_is_reported_before_missing_settings(cli: Any) -> None:
    done = cli("backup", "-e", "nosuch", "-c", "box")

    assert done.code == 3
    assert "engine 'nosuch' is not known" in done.err


def test_all_missing_settings_are_reported_at_once(cli: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("RESTIC_PASSWORD")

    done = cli("backup", "-e", "toy")

    assert done.code == 3
    for word in ("--namespace", "--cluster", "--backups-path", "password", "RESTIC_PASSWORD_FILE"):
        assert word in done.err


@pytest.mark.parametrize(
    ("text", "lines"),
    [
        ("add --yes", [("hint", "add --yes")]),
        ("mkdir /a", [("next", "mkdir /a")]),
        (
            "hasteward get backups   (take another one)",
            [("next", "hasteward get backups"), ("hint", "take another one")],
        ),
        (
            "kubectl describe pod a-1 -n b; then: hasteward repair -c a",
            [("next", "kubectl describe pod a-1 -n b"), ("next", "hasteward repair -c a")],
        ),
        (
            "see that it is mounted; if it is: hasteward init",
            [("hint", "see that it is mounted"), ("hint", "if it is"), ("next", "hasteward init")],
        ),
        ("name one: hasteward backup -i N", [("hint", "name one: hasteward backup -i N")]),
        ("hasteward undo with the same -e", [("hint", "hasteward undo with the same -e")]),
        (
            "kubectl exec a -- psql -c 'SELECT (1); SELECT 2'",
            [("next", "kubectl exec a -- psql -c 'SELECT (1); SELECT 2'")],
        ),
    ],
)
def test_a_hint_has_each_command_on_its_own_line(text: str, lines: list[tuple[str, str]]) -> None:
    assert hint_lines(text) == lines


def test_a_suggested_command_repeats_the_flags_that_lead_to_the_cluster(cli: Any, store: Any) -> None:
    done = cli("backup", "-e", "toy", "-n", "db", "-c", "box", "--context", "two words", *store)

    (line,) = [one for one in done.out.splitlines() if one.startswith("Get it back: ")]
    words = shlex.split(line.removeprefix("Get it back: "))
    assert words[:2] == ["hasteward", "restore"]
    assert words[words.index("--context") + 1] == "two words"
    assert words[words.index("--backups-path") + 1] == store[1]
    assert words.count("-n") == 1
    assert "--namespace" not in words


@pytest.mark.parametrize(
    "line",
    [
        "error: " + "word " * 30 + "end",
        "box-1  primary  down  " + "evidence " * 20 + "end",
        "\x1b[1;31merror:\x1b[0m " + "x" * 100 + " end",
    ],
)
def test_a_long_line_is_wrapped_between_words(line: str) -> None:
    pieces = wrapped(line, 80)

    assert " ".join(piece.strip() for piece in pieces).split() == line.split()
    assert all(width(piece) <= 80 or len(piece.split()) <= 2 for piece in pieces)
    assert len(pieces) > 1


def test_a_command_to_paste_is_not_wrapped() -> None:
    line = "  next: hasteward restore " + "-e cnpg " * 20

    assert wrapped(line, 80) == [line]


def test_a_full_disk_behind_standard_output_is_reported() -> None:
    script = "from hasteward.cli.main import main; raise SystemExit(main())"
    with open("/dev/full", "w", encoding="utf-8") as full:  # noqa: PTH123 (a device)
        for verb in ("version", "--help"):
            done = subprocess.run(
                [sys.executable, "-c", script, verb],
                stdout=full,
                stderr=subprocess.PIPE,
                env=dict(os.environ),
                text=True,
                check=False,
            )

            assert done.returncode == 1
            assert "standard output: No space left on device" in done.stderr
            assert "internal" not in done.stderr
            assert "Exception ignored" not in done.stderr


def test_the_messages_of_a_run_without_end_have_their_time(capsys: pytest.CaptureFixture[str]) -> None:
    clock = VirtualClock()
    console = Console(OutputMode.HUMAN)
    journal = EventPrinter(console, "serve", "0" * 16, now=clock.now, monotonic=clock.monotonic)
    journal.keep_last()
    journal.emit(PhaseStarted("backup", "shop/pg"))
    clock.sleep(60)
    journal.emit(Warned("slow", "it is slow"))

    assert capsys.readouterr().err.splitlines() == [
        "2026-01-02 03:04:05 UTC backup: shop/pg",
        "2026-01-02 03:05:05 UTC warning: it is slow",
    ]


def test_the_text_of_a_step_is_not_repeated_at_its_end(capsys: pytest.CaptureFixture[str]) -> None:
    clock = VirtualClock()
    journal = EventPrinter(
        Console(OutputMode.HUMAN), "repair", "0" * 16, now=clock.now, monotonic=clock.monotonic
    )
    for event in (
        PhaseStarted("heal", "fence a"),
        StepDone("heal", "fence a"),
        PhaseStarted("heal", "wait"),
        Warned("slow", "it is slow"),
        StepDone("heal", "wait"),
        StepDone("heal", "other"),
        PhaseStarted("heal", "capture a"),
        PhaseStarted("proof", "writing"),
        StepDone("heal", "capture a"),
    ):
        journal.emit(event)

    assert capsys.readouterr().err.splitlines() == [
        "heal: fence a",
        "heal: done",
        "heal: wait",
        "warning: it is slow",
        "heal: done: wait",
        "heal: other",
        "heal: capture a",
        "proof: writing",
        "heal: done: capture a",
    ]

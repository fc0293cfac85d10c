"""A suggested command gets what its run knows, whatever the names in it are."""

from __future__ import annotations

import shlex
from typing import Any

import pytest
import yaml
from command_lines import BY_NAME
from hypothesis import given
from hypothesis import strategies as st

from hasteward import Diagnosis, Hint, Placeholder, Severity, Suggestion, pasteable
from hasteward.cli.render.console import complete_line
from hasteward.cli.render.hints import hint_lines
from hasteward.cli.render.units import readable
from hasteward.cli.suggestions import complete_command
from hasteward.config.resolve import Settings, resolve

GIVEN = {"via": "ssh db1", "backups_path": "/r", "scratch_namespace": "drills"}
KNOWN = "--via 'ssh db1' --backups-path /r"
NAMES = ["URL", "ID", "/srv/a: b", "a, b; c", "it's", "$(id)", "a   (b)", "x: hasteward prune", "ends:"]
PIECES = st.sampled_from([*NAMES, " ", "'", '"', "\\", ";", ":", ",", "#", "then", "|", "-", "é", "\n"])


def settings() -> Settings:
    return resolve([BY_NAME[name] for name in GIVEN], GIVEN, {}, BY_NAME, {})


@pytest.mark.parametrize("as_stored", [False, True])
@pytest.mark.parametrize("name", NAMES)
def test_a_command_with_any_name_gets_the_flags_of_its_run(name: str, as_stored: bool) -> None:
    hint = Hint("to get it back: ", Suggestion("restore", table=name), "   (asks first)")

    before, command, after = pasteable(settings(), str(hint) if as_stored else hint)

    assert (before, after) == ("to get it back", "asks first")
    assert shlex.split(command) == ["hasteward", "restore", "--table", name, *shlex.split(KNOWN)]


@given(st.lists(st.lists(PIECES, max_size=4).map("".join), min_size=1, max_size=3))
def test_a_hint_that_was_stored_as_text_is_laid_out_like_its_value(names: list[str]) -> None:
    command = Suggestion("restore", database=names)
    hint = Hint("either this; if so: ", command, "; or that: ", command, "\n", command, "   # a remark")

    assert hint_lines(str(hint)) == hint_lines(hint)
    assert [text for label, text in hint_lines(hint) if label == "next"] == [command] * 3


def test_a_name_in_the_sentence_of_a_command_is_no_command() -> None:
    hint = Hint("table x: hasteward prune; it is gone: ", Suggestion("get backups"))

    assert [text for label, text in hint_lines(hint) if label == "next"] == ["hasteward get backups"]


def test_a_command_with_a_placeholder_is_completed_but_not_offered_to_paste() -> None:
    hint = Hint("name one: ", Suggestion("backup", instance=Placeholder("N")), "   (any member)")

    assert [label for label, _text in hint_lines(hint)] == ["hint", "hint"]
    assert pasteable(settings(), hint) == [f"name one: hasteward backup -i N {KNOWN}", "any member"]


@pytest.mark.parametrize(
    ("command", "needs_scratch_server"),
    [
        (Suggestion("restore", at="latest"), True),
        (Suggestion("restore", before="0-1-7"), True),
        (Suggestion("diff", rows=True, at="latest"), True),
        (Suggestion("verify"), True),
        (Suggestion("restore", snapshot="4f2a9c1e"), False),
        (Suggestion("backup", instance=1), False),
    ],
)
def test_a_command_that_starts_a_scratch_server_gets_its_namespace(
    command: Suggestion, needs_scratch_server: bool
) -> None:
    assert ("--scratch-namespace drills" in complete_command(settings(), command)) is needs_scratch_server


@pytest.mark.parametrize(
    ("text", "printed"),
    [
        ('  next: hasteward restore --table "$T"', f'  next: hasteward restore --table "$T" {KNOWN}'),
        ("next: hasteward get kept | less", "next: hasteward get kept | less"),
        ("next: hasteward restore --help", "next: hasteward restore --help"),
        ("next: hasteward diff --rows finds lost rows", "next: hasteward diff --rows finds lost rows"),
        ("their note: hasteward restore", "their note: hasteward restore"),
    ],
)
def test_the_plain_lines_of_a_plugin_keep_their_spelling(text: str, printed: str) -> None:
    assert complete_line(text, lambda command: complete_command(settings(), command)) == printed


def test_a_command_of_a_plugin_that_is_not_installed_stays_as_it_is() -> None:
    assert complete_command(settings(), Suggestion("vacuum")) == "hasteward vacuum"
    assert hint_lines(Suggestion("vacuum")) == [("hint", "hasteward vacuum")]


def test_a_name_that_looks_like_a_time_is_not_reformatted() -> None:
    line = Hint("of 2026-11-21T11:39:15Z: ", Suggestion("restore", table="2026-11-21T11:39:15Z"))

    assert readable(line) == "of 2026-11-21 11:39:15 UTC: hasteward restore --table 2026-11-21T11:39:15Z"


@pytest.mark.parametrize("as_text", [False, True])
def test_a_remedy_is_completed_on_the_terminal_and_keeps_its_text_in_json(
    cli: Any, there: Any, as_text: bool
) -> None:
    remedy = Hint("restore it: ", Suggestion("restore", table="URL"))
    cli.toy.diagnoses = (
        Diagnosis("toy.a", Severity.WARNING, "it is gone", (), str(remedy) if as_text else remedy),
    )

    shown = cli("triage", *there).out

    assert "  hint: restore it\n  next: hasteward restore --table 'URL' --engine toy --cluster box" in shown
    assert f'"{remedy}"' in cli("triage", *there, "--output", "json").out
    document = yaml.safe_load(cli("triage", *there, "--output", "yaml").out)
    assert document["data"]["diagnoses"][0]["remedy"] == remedy


def test_plain_text_with_an_open_moment_is_not_offered_to_paste() -> None:
    lines = hint_lines("hasteward restore --at TIME\nhasteward restore --table TIME")

    assert [label for label, _text in lines] == ["hint", "next"]

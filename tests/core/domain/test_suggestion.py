"""Suggested commands are values whose text a shell reads back word for word."""

from __future__ import annotations

import copy
import json
import os
import subprocess
from collections.abc import Callable

import pytest

from hasteward import (
    ClusterRef,
    Flags,
    Hint,
    Placeholder,
    ShellCommand,
    Suggestion,
    kubectl,
    suggestions_in,
    with_flags,
)
from hasteward.domain.quoting import printable
from hasteward.domain.suggestion import Flag, WholeSuggestion, commands_in, names_command, with_commands

NAMES = [
    "it's",
    'a "b"',
    "$(touch x)",
    "`id`",
    "a; b: c",
    "URL",
    "dir:",
    "a,",
    "größe",
    "a\nb",
    "a\\b\x1b",
    "",
]
UNDO = Suggestion("undo", arguments=["5f0c"])


def words_in_bash(command: str) -> list[str]:
    done = subprocess.run(["bash", "-c", f"printf '%s\\0' {command}"], capture_output=True, check=True)
    return os.fsdecode(done.stdout).split("\0")[:-1]


def test_a_shell_gets_every_name_as_one_word() -> None:
    command = Suggestion("restore", table=NAMES)

    assert words_in_bash(command)[3::2] == NAMES
    assert words_in_bash(ShellCommand("chmod", 600, *NAMES)) == ["chmod", "600", *NAMES]
    assert printable(command) == command


def test_settings_become_flags_in_their_order() -> None:
    cluster = ClusterRef("cnpg", "db", "shop")
    command = Suggestion(
        "restore", cluster.flags, instance=0, as_="b", dry_run=True, force=False, at=None, database=("x", "y")
    )

    assert (
        command == "hasteward restore -e cnpg -c shop -n db -i 0 --as b --dry-run --database x --database y"
    )
    assert command.values("--database", "-c") == ["shop", "x", "y"]
    assert command.values("--dry-run") == []
    assert (command.has("--dry-run"), command.has("--force")) == (True, False)
    assert json.dumps(command) == f'"{command}"'


@pytest.mark.parametrize(
    ("suggest", "text"),
    [
        (lambda: Suggestion("triage", deep="stop"), "triage --deep=stop"),
        (lambda: Suggestion("restore", table="-x"), "restore --table=-x"),
        (lambda: Suggestion("export", file="-", as_="-"), "export -o - --as -"),
        (lambda: Suggestion("discard", arguments=["-x"], force=True), "discard --force -- -x"),
        (
            lambda: Suggestion("restic", passed=["unlock"]).with_flags(config="c"),
            "restic --config c -- unlock",
        ),
        (lambda: Suggestion("get kept", "-c 'a b' --force --at=now"), "get kept -c 'a b' --force --at now"),
        (lambda: Suggestion("backup", via="", force=True).without("--force"), "backup --via ''"),
    ],
)
def test_a_value_is_never_taken_for_a_flag(suggest: Callable[[], Suggestion], text: str) -> None:
    assert suggest() == f"hasteward {text}"


def test_a_word_is_quoted_if_it_would_seem_to_end_a_clause() -> None:
    assert ShellCommand("echo", "a,", "dir:", "a=b,c:d") == "echo 'a,' 'dir:' a=b,c:d"


def test_a_word_that_is_not_ascii_is_quoted_and_stays_legible() -> None:
    assert ShellCommand("ls", "größe") == "ls 'größe'"


def test_a_command_keeps_the_rest_when_its_flags_change() -> None:
    command = Suggestion("undo", arguments=["5f0c"], passed=["x"], cluster="a", force=True)

    assert command.with_flags("-n db", yes=True) == "hasteward undo 5f0c -c a --force -n db --yes -- x"
    assert command.without("--force") == "hasteward undo 5f0c -c a -- x"


def test_flags_that_were_stored_as_text_are_read_back() -> None:
    command = Suggestion("restore", "--table N --at='a b'")

    assert command == "hasteward restore --table 'N' --at='a b'"
    assert command.has("--at")


def test_only_a_placeholder_keeps_a_command_from_being_pasted() -> None:
    template = Suggestion("backup", instance=Placeholder("N"))
    named = Suggestion("restore", table="N")

    assert (template, template.is_ready) == ("hasteward backup -i N", False)
    assert not template.with_flags(force=True).is_ready
    assert (named, named.is_ready) == ("hasteward restore --table 'N'", True)


def test_words_are_paired_with_their_flags() -> None:
    flags = Flags.of_words(["id", "--keep", "-c", "a", "--at=b=c"])

    assert flags.items == (Flag("id", None), Flag("--keep"), Flag("-c", "a"), Flag("--at", "b=c"))
    assert Flags.of_words(["a=b", "-o=json"]).items == (Flag("a=b"), Flag("-o=json"))


def test_a_hint_keeps_its_commands_through_sums_lines_and_copies() -> None:
    hint = "first: " + UNDO + "   (asks)\n" + Hint.of_lines(["", "or: " + kubectl("get pods"), UNDO, ""])

    assert hint == "first: hasteward undo 5f0c   (asks)\nor: kubectl get pods\nhasteward undo 5f0c"
    assert [commands_in(line) for line in hint.splitlines()] == [[UNDO], ["kubectl get pods"], [UNDO]]
    assert isinstance(hint.splitlines()[2], Suggestion)
    assert hint.splitlines(keepends=True) == str(hint).splitlines(keepends=True)
    assert Hint("a\n\nb\n").splitlines() == ["a", "", "b"]
    assert Hint("a").splitlines() == ["a"]
    assert commands_in("then " + Hint("run: ", UNDO)) == [UNDO]
    assert [command.arguments for command in suggestions_in(copy.deepcopy(hint))] == [("5f0c",)] * 2
    assert suggestions_in(hint, "repair") == []


def test_a_copy_has_the_same_type_and_flags() -> None:
    copied = copy.deepcopy(WholeSuggestion("restic", cluster="a b", passed=["unlock"]))

    assert type(copied) is WholeSuggestion
    assert (copied.flags.items, copied.passed) == ((Flag("-c", "a b"),), ("unlock",))


@pytest.mark.parametrize(("before", "after"), [("", " --force"), ("sudo ", "")])
def test_text_that_continues_a_command_is_not_split_from_it(before: str, after: str) -> None:
    """Programs that were written for plain strings add their flags so."""
    text = before + UNDO + after

    assert text == f"{before}hasteward undo 5f0c{after}"
    assert commands_in(text) == []


def test_flags_are_added_to_any_kind_of_command() -> None:
    assert with_flags(UNDO, force=True).flags.items == (Flag("--force"),)  # type: ignore[attr-defined]
    assert commands_in(with_flags(kubectl("logs a"), previous=True)) == ["kubectl logs a --previous"]
    assert with_flags("their command", table="a b") == "their command --table 'a b'"
    assert with_flags(UNDO, Flags(cluster="a"), force=True) == "hasteward undo 5f0c -c a --force"


def test_a_command_of_kubectl_keeps_its_spelling() -> None:
    arguments = """patch a -p '{"b": 1}' -o jsonpath='{.c}' <<<"$d" """.strip()

    assert kubectl(arguments) == f"kubectl {arguments}"
    assert kubectl(arguments).words[4] == '{"b": 1}'
    assert ShellCommand.chain(kubectl("get a"), kubectl("get b")) == "kubectl get a && kubectl get b"


def test_commands_are_changed_and_their_sentences_are_not() -> None:
    hint = Hint("undo is slow: ", UNDO)

    assert with_commands(hint, str.upper) == "undo is slow: HASTEWARD UNDO 5F0C"
    assert with_commands(UNDO, str.upper) == "HASTEWARD UNDO 5F0C"


def test_a_verb_is_found_in_values_and_in_the_text_of_other_engines() -> None:
    assert names_command(Hint("then: ", UNDO), "undo")
    assert names_command("then: hasteward undo 5f0c", "undo")
    assert not names_command(Suggestion("ls", match="hasteward undo "), "undo")

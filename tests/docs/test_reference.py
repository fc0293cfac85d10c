"""The reference is made from the code, so it says what the code does."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest

from hasteward.cli.catalog import Catalog
from hasteward.cli.main import main
from hasteward_commands.about.json_schema import with_schema

pytestmark = pytest.mark.no_cover

ROOT = Path(__file__).parents[2]


def test_the_reference_is_current() -> None:
    done = subprocess.run(
        [sys.executable, Path(__file__).parents[2] / "tools/manual", "--check"],
        capture_output=True,
        text=True,
        check=False,
    )

    assert (done.stdout, done.stderr, done.returncode) == ("", "", 0)


@pytest.mark.parametrize(
    "command",
    [
        "get file nothing",
        "get runs --config /nowhere.toml",
        "recover --backups-path /nowhere --to never",
        "triage -e nothing -c db -n shop",
    ],
)
def test_an_error_is_in_the_index_as_it_is_printed(command: str, capsys: pytest.CaptureFixture[str]) -> None:
    status = main([*command.split(), "--output", "json"])

    (error,) = json.loads(capsys.readouterr().out)["errors"]
    page = (ROOT / "docs/reference/codes.md").read_text(encoding="utf-8")
    messages = re.findall(rf"^\| `{error['code']}` \| {status} \| (.*?) \|", page, re.MULTILINE)
    patterns = [".*".join(map(re.escape, re.split(r"\\<\w+>", message))) for message in messages]
    assert any(re.fullmatch(pattern, error["message"]) for pattern in patterns), (error, messages)


@pytest.mark.parametrize(
    "garbled",
    [
        pytest.param(r"[:;,] *$|^[:;,.]|[:;,] [:;,]| [,;]|(?<!\w)\(\)", id="punctuation without its clause"),
        pytest.param(r"[a-z>)]\\<\w+>|\\<\w+>[a-z]{2}", id="a placeholder that touches a word"),
        pytest.param(r"(?<![$\w]){[a-z_]+}|\\<(str|self|len|now)>", id="a trace of the code"),
        pytest.param(r"^(\\<\w+>|\W)*$", id="no words"),
        pytest.param(r"\b(are/is|is/are)\b", id="a choice that depends on another"),
    ],
)
def test_no_entry_of_the_index_is_garbled(garbled: str) -> None:
    page = (ROOT / "docs/reference/codes.md").read_text(encoding="utf-8")
    rows = re.findall(r"^\| `([\w.-]+)` \|(?: \d+ \|)? (.*?) \|(?: (.*?) \|)?$", page, re.MULTILINE)
    texts = [(code, message) for code, message, _ in rows]
    texts += [(code, hint) for code, _, hints in rows for hint in hints.split(" *or* ") if hint]

    assert len(rows) > 1000
    assert [(code, text) for code, text in texts if re.search(garbled, text)] == []


def test_a_missing_a_surplus_and_a_repeated_row_of_the_codes_fail() -> None:
    script = (
        "import codes; codes.require_rows({*'new told twice'.split()}, {'told'}, ['old', 'twice', 'twice'])"
    )
    folder = Path(__file__).parents[2] / "tools/manual"

    done = subprocess.run(
        [sys.executable, "-c", script], cwd=folder, capture_output=True, text=True, check=False
    )

    assert done.returncode == 1
    assert done.stderr.splitlines() == [
        "new has neither a literal message, nor a `#:` comment above its message, nor a row in docs/codes",
        "old is in docs/codes, but not in the source",
        "twice has several rows in docs/codes",
    ]


@pytest.mark.parametrize("command", ["version", "engines", "config show"])
def test_an_answer_has_the_fields_of_its_schema(command: str, capsys: pytest.CaptureFixture[str]) -> None:
    path = ROOT / "docs" / "reference" / "schema" / f"{command.replace(' ', '-')}.json"
    schema = json.loads(path.read_text(encoding="utf-8"))

    assert command in with_schema(Catalog())
    assert main([*command.split(), "--output", "json"]) == 0

    answer = json.loads(capsys.readouterr().out)
    assert list(answer) == list(schema["properties"])
    assert list(answer["data"]) == list(schema["$defs"]["Data"]["properties"])

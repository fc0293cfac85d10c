"""The flags, variables and configuration keys of c8f2157f are still accepted, and its JSON has only grown."""

from __future__ import annotations

import json
import tarfile
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from hasteward.cli.main import main

RELEASE = Path(__file__).with_name("c8f2157f")
RECORD = tomllib.loads((RELEASE / "command_line.toml").read_text())
SCHEMAS = Path(__file__).parents[2] / "docs" / "reference" / "schema"
pytestmark = pytest.mark.usefixtures("no_settings")


@pytest.mark.parametrize("command", RECORD["flags"])
def test_a_command_takes_its_flags(command: str, capsys: pytest.CaptureFixture[str]) -> None:
    """The parser rejects an unknown flag, or a value too many, before it acts on ``--help``."""
    flags = [f"{flag}x" if flag.endswith("=") else flag for flag in RECORD["flags"][command].split()]

    assert main([*command.split(), *flags, "--help"]) == 0, capsys.readouterr().err
    assert f"hasteward {command}" in capsys.readouterr().out
    assert main([*command.split(), "--no-such-flag", "--help"]) == 2


def test_settings_have_their_variables(capsys: pytest.CaptureFixture[str]) -> None:
    today = {}
    for engine in ("cnpg", "galera", "standalone", "vault"):
        assert main(["config", "show", "--engine", engine, "--output", "json"]) == 0
        today |= {row["name"]: row["env"] for row in json.loads(capsys.readouterr().out)["data"]["settings"]}

    for name, variables in RECORD["variables"].items():
        assert [variable for variable in today[name] if variable in variables.split()] == variables.split()


@pytest.mark.parametrize("table", RECORD["keys"])
def test_the_file_knows_its_keys(table: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """No key takes a date, so each run ends at the value, or at the key if that is unknown."""

    def error(key: str) -> str:
        file = tmp_path / "config.toml"
        jobs = "" if table.startswith("jobs.") else "[jobs.backup]\n"
        file.write_text((f"[{table}]\n" if table else "") + f"{key} = 2026-01-01\n{jobs}")
        main(["run", "--dry-run", "--config", str(file), "--output", "json"])
        return str(json.loads(capsys.readouterr().out)["errors"][0]["code"])

    rejected = {"config.unknown_key", "config.not_in_file"}
    assert [key for key in RECORD["keys"][table].split() if error(key) in rejected] == []
    assert error("no_such_key") in rejected


def promises(schema: Any, definitions: Any, path: str = "", inside: tuple[str, ...] = ()) -> Iterator[str]:
    """What a reader may rely on: each field, its types, its values, and whether it is always there."""
    if not isinstance(schema, dict):
        return
    if name := schema.get("$ref", "").rpartition("/")[2]:
        if name not in inside:
            yield from promises(definitions[name], definitions, path, (*inside, name))
        return
    choices = schema.get("anyOf") or schema.get("oneOf") or ()
    types = {choice.get("type", "object") for choice in choices} or {schema.get("type", "any")}
    yield f"{path} is {' or '.join(sorted(types))}"
    yield from (f"{path} can be {value}" for value in schema.get("enum", ()))
    yield from (f"{path} has {field}" for field in schema.get("required", ()))
    parts = [(f"{path}.{field}", part) for field, part in schema.get("properties", {}).items()]
    parts += [(f"{path}[]", schema.get(key)) for key in ("items", "additionalProperties")]
    for where, part in [*parts, *((path, choice) for choice in choices)]:
        yield from promises(part, definitions, where, inside)


def test_the_json_of_every_command_has_only_grown() -> None:
    with tarfile.open(RELEASE / "schemas.tar.xz") as packed:
        files = {Path(member.name).name: packed.extractfile(member) for member in packed}
        released = {name: json.load(file) for name, file in files.items() if file}

    assert len(released) == 31
    for name, before in released.items():
        today = json.loads((SCHEMAS / name).read_text())
        lost = set(promises(before, before.get("$defs"))) - set(promises(today, today.get("$defs")))
        assert not lost, name

"""The flags, variables, keys, routes and resources of each release are accepted; its JSON has only grown."""

from __future__ import annotations

import json
import lzma
import tarfile
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml
from command_lines import CATALOG

from hasteward.cli.main import main

from tests.compatibility.console_routes import routes

HERE = Path(__file__).parent
RECORDS = {
    release: tomllib.loads((HERE / release / "command_line.toml").read_text())
    for release in ("c8f2157f", "4866807c", "985aa077", "a798272d", "9a6f843c", "4a3ececa")
}
SCHEMAS = Path(__file__).parents[2] / "docs" / "reference" / "schema"
pytestmark = [pytest.mark.usefixtures("no_settings"), pytest.mark.no_cover]


def of_all_releases(section: str) -> dict[str, list[str]]:
    """The words of each entry, each once."""
    words: dict[str, list[str]] = {}
    for record in RECORDS.values():
        for name, text in record[section].items():
            words[name] = sorted({*words.get(name, ()), *text.split()})
    return words


FLAGS, KEYS = of_all_releases("flags"), of_all_releases("keys")


def test_restic_keeps_the_flags_that_it_does_not_pass_on() -> None:
    assert {flag.removesuffix("=") for flag in FLAGS["restic"]} <= set(CATALOG["restic"].own_flags)


@pytest.mark.parametrize("command", [command for command in FLAGS if command != "restic"])
@pytest.mark.always
def test_a_command_takes_its_flags(command: str, capsys: pytest.CaptureFixture[str]) -> None:
    """The parser rejects an unknown flag, or a value too many, before it acts on ``--help``."""
    flags = [f"{flag}x" if flag.endswith("=") else flag for flag in FLAGS[command]]

    assert main([*command.split(), *flags, "--help"]) == 0, capsys.readouterr().err
    assert f"hasteward {command}" in capsys.readouterr().out
    assert main([*command.split(), "--no-such-flag", "--help"]) == 2


@pytest.mark.parametrize("release", RECORDS)
def test_settings_have_their_variables(release: str, capsys: pytest.CaptureFixture[str]) -> None:
    today = {}
    for engine in ("cnpg", "galera", "standalone", "vault", "victoriametrics"):
        assert main(["config", "show", "--engine", engine, "--output", "json"]) == 0
        today |= {row["name"]: row["env"] for row in json.loads(capsys.readouterr().out)["data"]["settings"]}

    for name, variables in RECORDS[release]["variables"].items():
        assert [variable for variable in today[name] if variable in variables.split()] == variables.split()


@pytest.mark.parametrize("table", KEYS)
def test_the_file_knows_its_keys(table: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """No key takes a date, so each run ends at the value, or at the key if that is unknown."""

    def error(key: str) -> str:
        file = tmp_path / "config.toml"
        jobs = "" if table.startswith("jobs.") else "[jobs.backup]\n"
        file.write_text((f"[{table}]\n" if table else "") + f"{key} = 2026-01-01\n{jobs}")
        main(["run", "--dry-run", "--config", str(file), "--output", "json"])
        return str(json.loads(capsys.readouterr().out)["errors"][0]["code"])

    rejected = {"config.unknown_key", "config.not_in_file"}
    assert [key for key in KEYS[table] if error(key) in rejected] == []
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


def unpacked(archive: Path) -> dict[str, bytes]:
    with tarfile.open(archive) as packed:
        files = {Path(member.name).name: packed.extractfile(member) for member in packed}
        return {name: file.read() for name, file in files.items() if file}


@pytest.mark.parametrize(
    ("release", "commands"),
    [
        ("c8f2157f", 31),
        ("4866807c", 43),
        ("985aa077", 48),
        ("a798272d", 48),
        ("9a6f843c", 49),
        ("4a3ececa", 49),
    ],
)
def test_the_json_of_every_command_has_only_grown(release: str, commands: int) -> None:
    released = {name: json.loads(text) for name, text in unpacked(HERE / release / "schemas.tar.xz").items()}

    assert len(released) == commands
    for name, before in released.items():
        today = json.loads((SCHEMAS / name).read_text())
        lost = set(promises(before, before.get("$defs"))) - set(promises(today, today.get("$defs")))
        assert not lost, name


def broken(before: set[str], today: set[str], *, sent: str) -> set[str]:
    """The promises that are lost, and the fields that are newly required where the path contains `sent`."""
    paths = {line.partition(" is ")[0] for line in before}
    demands = {line for line in before ^ today if sent in line and line.partition(" has ")[0] in paths}
    return (before - today - demands) | (demands - before)


@pytest.mark.parametrize("release", ["4866807c", "985aa077", "a798272d", "9a6f843c", "4a3ececa"])
@pytest.mark.always
def test_the_console_has_its_pages_and_its_api_has_only_grown(release: str) -> None:
    def offered(console: Any) -> Iterator[str]:
        yield from console["pages"]
        definitions = console["api"]["components"]["schemas"]
        for path, methods in console["api"]["paths"].items():
            for method, operation in methods.items():
                route = f"{method} {path}"
                for parameter in operation.get("parameters", ()):
                    yield f"{route} takes {parameter['name']}, required: {parameter['required']}"
                for part, body in {
                    "request": operation.get("requestBody", {}),
                    **operation["responses"],
                }.items():
                    for media, content in body.get("content", {}).items():
                        yield from promises(content.get("schema", {}), definitions, f"{route} {part} {media}")

    before = set(offered(json.loads(lzma.decompress((HERE / release / "console.json.xz").read_bytes()))))

    assert {"GET /runs/{run}", "post /api/v1/runs request application/json has plan"} <= before
    assert not broken(before, set(offered(routes())), sent=" request ")


@pytest.mark.parametrize("release", ["4866807c", "985aa077", "a798272d", "9a6f843c", "4a3ececa"])
def test_the_custom_resources_have_only_grown(release: str) -> None:
    def offered(text: bytes) -> Iterator[str]:
        spec = yaml.safe_load(text)["spec"]
        yield from (f"{spec['scope']} {spec['group']} {key} {name}" for key, name in spec["names"].items())
        for version in spec["versions"]:
            yield from promises(version["schema"]["openAPIV3Schema"], {}, version["name"])

    released = unpacked(HERE / release / "crds.tar.xz")

    assert len(released) == 5
    for name, before in released.items():
        today = (HERE.parents[1] / "deploy" / "crds" / name).read_bytes()
        assert not broken(set(offered(before)), set(offered(today)), sent=".spec"), name

"""The tables of the configuration file: their valid keys, and the locations in error messages."""

from __future__ import annotations

from pathlib import Path

import pytest
from command_lines import BY_NAME

from hasteward.config.file import line_of, read
from hasteward.config.resolve import Origin
from hasteward.config.tables import Table, tables
from hasteward.domain.errors import InvalidInput

TEXT = """\
# defaults
engine = "toy"
path = [
  "a",   # jobs.backup = 1
  "b",
]

[clusters.shop]
note = '''
[jobs.nightly]
'''
cluster = "pg"
[clusters."my shop"]
cluster = "my"

[jobs]
nightly.command = "backup"
"""


@pytest.mark.parametrize(
    ("keys", "line"),
    [
        (["engine"], 2),
        (["path"], 3),
        (["clusters", "shop"], 8),
        (["clusters", "shop", "note"], 9),
        (["clusters", "shop", "cluster"], 12),
        (["clusters", "my shop", "cluster"], 14),
        (["jobs"], 16),
        (["jobs", "nightly", "command"], 17),
    ],
)
@pytest.mark.parametrize("end", ["\n", "\r\n"])
def test_the_line_of_a_key_is_found_however_it_is_written(keys: list[str], line: int, end: str) -> None:
    assert line_of(TEXT.replace("\n", end), tuple(keys)) == line


def test_there_is_no_line_of_a_key_that_is_not_there() -> None:
    with pytest.raises(KeyError, match=r"clusters\.west"):
        line_of(TEXT, ("clusters", "west"))


def found(text: str, folder: Path, kind: str) -> dict[str, Table]:
    path = folder / "config.toml"
    path.write_text(text)
    return tables(read(str(path), {}, BY_NAME), kind)


def test_a_table_sets_what_its_keys_say_however_they_are_spelled(tmp_path: Path) -> None:
    table = found('[repositories.a]\nBackups-Path = "/b"\nstall_timeout = 7\n', tmp_path, "repositories")["a"]

    values = table.resolved(BY_NAME)

    assert {name: (one.value, one.origin) for name, one in values.items()} == {
        "backups_path": ("/b", Origin.TABLE),
        "stall_timeout": (7.0, Origin.TABLE),
    }
    assert values["backups_path"].place == "backups_path in [repositories.a]"


@pytest.mark.parametrize(
    ("line", "message", "hint"),
    [
        (
            'back_path = "/b"',
            "[repositories.a] has no setting 'back_path'; did you mean 'backups_path'?",
            "a",
        ),
        ("backups_path = 3", "backups_path: 3 is not text in quotes", ""),
        ("stall_timeout = 0", "stall_timeout: 0 is not a number of seconds from 0.001 to 2000000", ""),
    ],
)
def test_what_is_wrong_in_a_table_is_named_with_its_line(
    line: str, message: str, hint: str, tmp_path: Path
) -> None:
    table = found(f"\n[repositories.a]\n{line}\n", tmp_path, "repositories")["a"]

    with pytest.raises(InvalidInput) as caught:
        table.resolved(BY_NAME)

    assert caught.value.message == f"{tmp_path}/config.toml, line 3: {message}"
    assert hint in caught.value.hint


@pytest.mark.parametrize("text", ["clusters = 1", "clusters.shop = 1", "[clusters]\nshop = 1"])
def test_tables_have_names(text: str, tmp_path: Path) -> None:
    with pytest.raises(InvalidInput, match="line 1: clusters must be tables with names"):
        found(text, tmp_path, "clusters")


@pytest.mark.parametrize(
    ("said", "names"),
    [("", None), ('clusters = "b"', ["b"]), ('clusters = ["b", "a"]', ["b", "a"])],
)
def test_a_table_names_others_by_one_name_or_by_several(
    said: str, names: list[str] | None, tmp_path: Path
) -> None:
    text = f"[clusters.a]\n[clusters.b]\n[jobs.x]\n{said}\n"
    job = found(text, tmp_path, "jobs")["x"]

    named = job.named("clusters", found(text, tmp_path, "clusters"))

    assert (named and [one.name for one in named]) == names


@pytest.mark.parametrize(
    ("said", "message"),
    [
        ('["c"]', "line 3: there is no [clusters.c]"),
        ("[]", "line 3: clusters is not a list of names"),
        ("[1]", "line 3: clusters is not a list of names"),
        ("1", "line 3: clusters is not a list of names"),
    ],
)
def test_an_unknown_table_name_is_an_error(said: str, message: str, tmp_path: Path) -> None:
    text = f"[clusters.a]\n[jobs.x]\nclusters = {said}\n"
    job = found(text, tmp_path, "jobs")["x"]

    with pytest.raises(InvalidInput) as caught:
        job.named("clusters", found(text, tmp_path, "clusters"))

    assert message in caught.value.message

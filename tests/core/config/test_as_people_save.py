"""Configuration files as editors and shells save them: accepted, or rejected with advice."""

from __future__ import annotations

import codecs
from pathlib import Path

import pytest
from command_lines import BY_NAME, settings

from hasteward.config.file import read
from hasteward.domain.errors import InvalidInput

TEXT = '# schön\r\nengine = "cnpg"\r\nBackups-Path = "/b"\r\n'


@pytest.mark.parametrize(
    "raw",
    [
        TEXT.encode(),
        codecs.BOM_UTF8 + TEXT.encode(),
        codecs.BOM_UTF16_LE + TEXT.encode("utf-16-le"),
        codecs.BOM_UTF16_BE + TEXT.encode("utf-16-be"),
        codecs.BOM_UTF32_LE + TEXT.encode("utf-32-le"),
        TEXT.encode("utf-16-le"),
        TEXT.encode("utf-16-be"),
    ],
)
def test_a_file_is_understood_however_an_editor_has_saved_it(raw: bytes, tmp_path: Path) -> None:
    path = tmp_path / "config.toml"
    path.write_bytes(raw)

    assert read(str(path), {}, BY_NAME).values == {"engine": "cnpg", "backups_path": "/b"}


@pytest.mark.parametrize(
    ("line", "cause", "cure"),
    [
        ("engine = cnpg", "the value of engine has no quotes", 'engine = "..."'),
        ("engine: cnpg", "there is no equals sign after engine", 'engine = "..."'),
        ("engine cnpg", "there is no equals sign after engine", 'engine = "..."'),
        ("engine = \u201ccnpg\u201d", "typographic", 'engine = "..."'),
        ("engine =", "engine has no value", 'engine = "..."'),
        ('engine = "cnpg', "do not match", 'engine = "..."'),
        ('engine\u00a0= "cnpg"', "invisible no-break space (U+00A0)", "type the line again"),
        ('engine = "cnpg"\rnamespace = "db"', "carriage return", "Unix line ends"),
        ("```", "code fence", "remove the lines"),
        ("require_mount = True", "not a boolean of TOML", "require_mount = true"),
        ("require_mount = yes", "not a boolean of TOML", "require_mount = true"),
        (r'backups_path = "\\server\data"', "backslash", "backups_path = '...'"),
        ('cluster = "a"', "already set", "keep one of the lines"),
        ("engine = \u00fc".encode("latin-1"), "not UTF-8 text", "choose UTF-8"),
    ],
)
def test_invalid_toml_is_reported_with_line_cause_and_fix(
    line: str | bytes, cause: str, cure: str, tmp_path: Path
) -> None:
    path = tmp_path / "config.toml"
    path.write_bytes(b'cluster = "box"\n' + (line.encode() if isinstance(line, str) else line) + b"\n\n")

    with pytest.raises(InvalidInput) as caught:
        read(str(path), {}, BY_NAME)

    assert f"{path}" in caught.value.message
    assert "line 2" in caught.value.message
    assert cause in caught.value.message
    assert cure in caught.value.hint


def test_a_backslash_that_toml_takes_for_something_else_is_named(tmp_path: Path) -> None:
    path = tmp_path / "config.toml"
    path.write_text(r'backups_path = "\\server\backups"')

    with pytest.raises(InvalidInput, match="backslash") as caught:
        read(str(path), {}, BY_NAME)

    assert "backups_path = '...'" in caught.value.hint


def test_blanks_and_capitals_around_a_value_are_not_part_of_it() -> None:
    variables = {"HASTEWARD_CLUSTER": " box\r\n", "HASTEWARD_OUTPUT": "JSON ", "HASTEWARD_INSTANCE": "2\n"}

    found = settings(["cluster", "output", "instance", "engine"], {"engine": "CNPG"}, variables, {"cnpg": ()})

    assert found.text("cluster") == "box"
    assert found.text("output") == "json"
    assert found.integer("instance") == 2
    assert found.text("engine") == "cnpg"


def test_blanks_around_a_password_belong_to_it() -> None:
    found = settings(["restic_password"], {}, {"RESTIC_PASSWORD": " two words "})

    assert found.text("restic_password") == " two words "


@pytest.mark.parametrize("home", ["~", "$HOME", "${HOME}"])
def test_an_unexpanded_tilde_means_the_home_directory(
    home: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)

    def path() -> str:
        return settings(["backups_path"], {}, {"HASTEWARD_BACKUPS_PATH": f"{home}/b"}).text("backups_path")

    assert path() == f"{tmp_path}/b"
    # an earlier release has made a repository there
    (tmp_path / home / "b").mkdir(parents=True)
    (tmp_path / home / "b" / "config").touch()
    assert path() == f"{home}/b"


@pytest.mark.parametrize("password", ["p", "p@ss", "p/a@s:s", "@"])
def test_the_password_in_an_address_is_never_shown(password: str) -> None:
    address = f"rest:https://user:{password}@host:8000/path"

    shown = settings(["backups_path"], {"backups_path": address}, {}).resolved("backups_path").shown

    assert shown == "rest:https://user:***@host:8000/path"


@pytest.mark.parametrize("address", ["https://host:8000/a@b", "https://host/a:b@c", "s3:https://host/x"])
def test_an_address_without_a_password_is_shown_as_it_is(address: str) -> None:
    assert settings(["backups_path"], {"backups_path": address}, {}).resolved("backups_path").shown == address


@pytest.mark.parametrize(("name", "cause"), [("dump.sql", "larger than 1 MiB"), (".", "Is a directory")])
def test_a_wrong_file_is_not_blamed_on_its_permissions(name: str, cause: str, tmp_path: Path) -> None:
    (tmp_path / "dump.sql").write_bytes(b"#" * (1024**2 + 1))

    with pytest.raises(InvalidInput, match=cause) as refused:
        read(str(tmp_path / name), {}, BY_NAME)

    assert refused.value.hint.startswith("check that --config or HASTEWARD_CONFIG names the right file")

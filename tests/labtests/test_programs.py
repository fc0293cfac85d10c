"""Where the lab finds the programs of a PostgreSQL that was asked for by its version."""

from __future__ import annotations

from pathlib import Path

import pytest

from hasteward_lab.programs import MissingError, postgres_bin


def build(folder: Path, version: str) -> Path:
    """A folder with a stub initdb that prints its version."""
    folder.mkdir()
    program = folder / "initdb"
    program.write_text(f"#!/bin/sh\necho 'initdb (PostgreSQL) {version}'\n")
    program.chmod(0o755)
    return folder


def test_a_version_is_found_in_the_folders_that_the_variable_names(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    old, new = build(tmp_path / "a", "98.3"), build(tmp_path / "b", "99beta1")
    monkeypatch.setenv("HASTEWARD_POSTGRES", f"{tmp_path}/none:{old}:{new}")
    assert [postgres_bin("98"), postgres_bin("99")] == [str(old), str(new)]


def test_a_version_that_is_nowhere_names_its_package_and_the_variable(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HASTEWARD_POSTGRES", str(build(tmp_path / "a", "98.3")))
    with pytest.raises(MissingError) as caught:
        postgres_bin("99")
    assert str(caught.value) == (
        "there is no PostgreSQL 99: install the package postgresql-99,"
        " or name the folder of its programs in HASTEWARD_POSTGRES"
    )

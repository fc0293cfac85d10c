"""Files that are nested absurdly deep, and a configuration file that hides another."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from hasteward import InvalidInput
from hasteward.adapters.files import read_json
from hasteward.config.file import section_names
from hasteward_kubernetes.api.kubeconfig import parse_kubeconfig

DEEP_LIST = "[" * 30_000 + "]" * 30_000


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        pytest.param(f"notify = {DEEP_LIST}", "nested too deeply", id="list"),
        pytest.param(f"[jobs{'.a' * 2000}]", "nested too deeply", id="table"),
        pytest.param(f"jobs{'.a' * 200_000} = 1", "nested too deeply", id="dotted key"),
        pytest.param("x = {jobs" + " . 'a'.\"b\"" * 50_000 + " = 1}", "nested too deeply", id="quoted key"),
        pytest.param('x = "' + '\\"' * 200_000, "is not TOML", id="open string"),
        pytest.param(f"parallel = {'9' * 5000}", "too many digits", id="number"),
    ],
)
def test_an_absurd_configuration_is_invalid_input(text: str, cause: str, cli: Any, tmp_path: Path) -> None:
    file = tmp_path / "config.toml"
    file.write_text(text)

    done = cli("run", "--config", str(file))

    assert done.code == 3
    assert cause in done.err


@pytest.mark.parametrize(
    "form", ["x = 1 # {}", 'x = "\\"{}"', "x = '{}'", 'x = """\n"{}\n{}"""', "x = '''\n{}'''", '"{}" = 1']
)
def test_dots_in_a_comment_or_a_string_are_no_nesting(form: str, tmp_path: Path) -> None:
    file = tmp_path / "config.toml"
    file.write_text("[clusters.shop]\n" + form.replace("{}", "a." * 50 + "a"))

    assert section_names(str(file), {}, "clusters") == ["shop"]


@pytest.mark.parametrize("form", ["users: %s", '{"users": %s'])
def test_a_deep_kubeconfig_is_invalid_input(form: str) -> None:
    # A newer libyaml stops by itself.
    with pytest.raises(InvalidInput, match=r"nested too deeply|line 1 is not YAML"):
        parse_kubeconfig(Path("config"), form % DEEP_LIST)


def test_deep_state_counts_as_damaged(tmp_path: Path) -> None:
    (tmp_path / "state").write_text(DEEP_LIST)

    assert read_json(tmp_path / "state") == {}


def test_a_file_that_hides_that_of_the_machine_is_named(
    cli: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    own_file, system_file = tmp_path / "hasteward/config.toml", tmp_path / "system.toml"
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    monkeypatch.setattr("hasteward.config.file.SYSTEM_FILE", system_file)
    system_file.touch()
    assert "hides" not in cli("get", "status").err

    own_file.parent.mkdir()
    own_file.touch()

    assert f"{own_file} is used, and hides {system_file}" in cli("get", "status").err
    assert "hides" not in cli("get", "status", "--config", str(own_file)).err

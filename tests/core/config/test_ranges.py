"""Every number that a user can give has a range, and the commands work at its ends."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest
from command_lines import CATALOG, SETTINGS

from hasteward.config.setting import Kind, Setting, setting_of
from hasteward.config.values import from_text, from_toml
from hasteward.domain.errors import InvalidInput
from hasteward.domain.option import MOST_SECONDS, OptionSpec
from hasteward_kubernetes.domain.quota import parse_quantity
from hasteward_lab.repository import write_repository

NUMBERS = [setting for setting in SETTINGS if setting.kind in {Kind.INTEGER, Kind.SECONDS}]


def largest(setting: Setting) -> int:
    return MOST_SECONDS if setting.kind is Kind.SECONDS else setting.maximum


def test_every_number_is_taken_up_to_its_limit_and_refused_beyond() -> None:
    assert {"hook_timeout", "metrics_port", "keep_last"} <= {setting.name for setting in NUMBERS}
    for setting in NUMBERS:
        limit = largest(setting)
        assert from_text(setting, str(limit), "here") == from_toml(setting, limit, "here") == limit
        with pytest.raises(InvalidInput, match=f"^here: '?{limit + 1}'? is not .* to {limit}$"):
            from_text(setting, str(limit + 1), "here")
        for text in ("-1", "nan", "inf", "1e400", "1e-400", "9" * 5000):
            with pytest.raises(InvalidInput, match=r"^here: "):
                from_text(setting, text, "here")
        for number in (limit + 1, -1, 10**400, float("nan"), True):
            with pytest.raises(InvalidInput, match=r"^here: "):
                from_toml(setting, number, "here")


def test_a_plugin_gives_its_number_a_limit() -> None:
    setting = setting_of(OptionSpec("shards", "How many.", Kind.INTEGER, maximum=64))

    with pytest.raises(InvalidInput, match="65 is not a whole number from 0 to 64"):
        from_text(setting, "65", "--shards")


def test_a_quantity_with_an_endless_exponent_is_invalid() -> None:
    with pytest.raises(ValueError, match="is not a quantity"):
        parse_quantity("1e999999999Gi")


@pytest.mark.parametrize("via", ["", pytest.param("env", marks=pytest.mark.long)])
def test_the_commands_work_with_every_number_at_its_limit(via: str, tmp_path: Path) -> None:
    site = tmp_path / "site"
    site.mkdir()
    (site / "index.html").write_text("page")
    write_repository(tmp_path / "repository", "test")
    lasting = [f"{setting.name} = {largest(setting)}" for setting in NUMBERS if setting.in_file]
    config = tmp_path / "config.toml"
    config.write_text(
        "\n".join(lasting)
        + f"""
        backups_path = "{tmp_path}/repository"
        pre_hook = "true"
        before_backup = "true"
        keep_within = "{"9" * 30}y"
        clusters.site = {{engine = "standalone", db_type = "files", via = "{via}", path = ["{site}"]}}
        jobs.backup = {{timeout = {MOST_SECONDS}, post_hook = "true"}}
        """
    )
    environment = os.environ | {"HASTEWARD_CONFIG": str(config), "RESTIC_PASSWORD": "test"}
    commands = {
        "run": [],
        "backup": ["-c", "site"],
        "verify": ["-c", "site"],
        "restore": ["-c", "site", "--yes"],
        "discard": ["-c", "site", "--yes"],
        "ls": ["-c", "site"],
        "prune": ["--yes"],
        "check": [],
        "get runs": [],
    }

    for command, words in commands.items():
        flags = [
            f"{setting.flag}={largest(setting)}"
            for setting in CATALOG.settings_of(command)
            if setting.kind is Kind.INTEGER and not setting.in_file and setting.name != "instance"
        ]
        argv = [sys.executable, "-m", "hasteward.cli.main", *command.split(), *words, *flags]
        done = subprocess.run(argv, env=environment, capture_output=True, text=True, check=False)
        assert done.returncode == 0, (command, done.stderr)

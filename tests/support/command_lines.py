"""Helpers for command line tests: settings by name, and valid arguments for every command."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

from hasteward.cli.catalog import Catalog
from hasteward.cli.shared import REPOSITORY
from hasteward.config.resolve import Given, Settings, resolve
from hasteward.config.setting import Setting

#: the built-in commands and their settings
CATALOG = Catalog()
#: without `restic`, which replaces the process that runs it
COMMANDS = tuple(name for name in CATALOG.specs() if name != "restic")
SETTINGS = tuple(CATALOG.every_setting())
BY_NAME = {setting.name: setting for setting in SETTINGS}

#: A jobs file for the cluster and repository given as flags.
_JOBS = """\
engine = "{-e}"
cluster = "{-c}"
namespace = "{-n}"
backups_path = "{--backups-path}"

[jobs.backup]
"""

#: These commands call restic, S3, Docker, mail or a scratch server directly, so they cannot run on fakes.
NOT_ON_FAKES = {
    "check",
    "config init",
    "copy",
    "diff",
    "get containers",
    "import",
    "key add",
    "key list",
    "key remove",
    "key rotate",
    "mount",
    "notify test",
    "prune",
    "recover",
    "retire",
    "stats",
    "verify",
}


def settings(
    names: Iterable[str],
    given: Given,
    environ: Mapping[str, str],
    engines: Mapping[str, Sequence[Setting]] | None = None,
) -> Settings:
    """Return the settings called `names`, resolved as in a run."""
    return resolve([BY_NAME[name] for name in names], given, environ, BY_NAME, engines or {})


def valid_arguments(command: str, there: tuple[str, ...], folder: Path) -> list[str]:
    """Return valid arguments for a command. `there` selects cluster and repository; files go in `folder`."""
    spec = CATALOG[command]
    jobs = folder / "jobs.toml"
    values_by_flag = dict(zip(there[::2], there[1::2], strict=True))
    jobs.write_text(_JOBS.format(**values_by_flag), encoding="utf-8")
    extra_arguments = {
        "completion": ["bash"],
        "schema": ["backup"],
        "run": ["--config", str(jobs)],
        "restore": ["--yes"],
        "keep": ["--label", "a while"],
        # these would change the machine that runs the tests
        "config init": ["--dry-run", "--config", str(folder / "first.toml")],
        "install-restic": ["--dry-run", "--from", "restic.bz2", "--sha256", "0" * 64],
        "timer install": ["--dry-run", "--force", "--scheduler", "systemd", "--config", str(jobs)],
        "timer remove": ["--dry-run", "--force"],
        "export": ["--force", "-o", str(folder / "dump")],
    }
    cluster_flags = there[:6] if spec.about_cluster and spec.needs_cluster else ()
    repository_flags = there[6:] if set(REPOSITORY) <= set(spec.settings) else ()
    return [*command.split(), *cluster_flags, *repository_flags, *extra_arguments.get(command, [])]

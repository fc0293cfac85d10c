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
COMMANDS = tuple(CATALOG.specs())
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
OF_REAL_REPOSITORIES = {
    "check",
    "config init",
    "copy",
    "diff",
    "get containers",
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
    """The settings called `names`, as a run would have them."""
    return resolve([BY_NAME[name] for name in names], given, environ, BY_NAME, engines or {})


def typed(command: str, there: tuple[str, ...], folder: Path) -> list[str]:
    """Valid arguments for a command. `there` selects cluster and repository; files go into `folder`."""
    verb = CATALOG[command]
    jobs = folder / "jobs.toml"
    jobs.write_text(_JOBS.format(**dict(zip(there[::2], there[1::2], strict=True))), encoding="utf-8")
    more = {
        "completion": ["bash"],
        "schema": ["backup"],
        "run": ["--config", str(jobs)],
        "restore": ["--yes"],
        # these would change the machine that runs the tests
        "config init": ["--dry-run", "--config", str(folder / "first.toml")],
        "install-restic": ["--dry-run", "--from", "restic.bz2", "--sha256", "0" * 64],
        "timer install": ["--dry-run", "--force", "--scheduler", "systemd", "--config", str(jobs)],
        "timer remove": ["--dry-run", "--force"],
        "export": ["--force", "-o", str(folder / "dump")],
    }
    cluster = there[:6] if verb.about_cluster and verb.needs_cluster else ()
    store = there[6:] if set(REPOSITORY) <= set(verb.settings) else ()
    return [*command.split(), *cluster, *store, *more.get(command, [])]

"""Helpers for command line tests: settings by name, and valid arguments for every command."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

from hasteward.cli.settings import BY_NAME
from hasteward.cli.shared import REPOSITORY
from hasteward.cli.verb import load_verb
from hasteward.config.resolve import Given, Settings, resolve
from hasteward.config.setting import Setting

#: A jobs file for the cluster and repository given as flags.
_JOBS = """\
engine = "{-e}"
cluster = "{-c}"
namespace = "{-n}"
backups_path = "{--backups-path}"

[jobs.backup]
"""

#: These commands call restic, S3 or a scratch server directly, so they cannot run on fakes.
OF_REAL_REPOSITORIES = {
    "check",
    "copy",
    "diff",
    "key add",
    "key list",
    "key remove",
    "key rotate",
    "mount",
    "prune",
    "recover",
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
    verb = load_verb(command)
    jobs = folder / "jobs.toml"
    jobs.write_text(_JOBS.format(**dict(zip(there[::2], there[1::2], strict=True))), encoding="utf-8")
    more = {
        "completion": ["bash"],
        "run": ["--config", str(jobs)],
        "restore": ["--yes"],
        "export": ["--force", "-o", str(folder / "dump")],
    }
    cluster = there[:6] if verb.about_cluster and not verb.every_setting else ()
    store = there[6:] if set(REPOSITORY) <= set(verb.settings) else ()
    return [*command.split(), *cluster, *store, *more.get(command, [])]

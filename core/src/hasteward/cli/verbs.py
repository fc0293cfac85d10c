"""All commands: the module of each, and its line in ``hasteward --help``. Imports none of the modules."""

from __future__ import annotations

import importlib
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True, slots=True)
class Entry:
    """A command. `module` is its module in `commands`, which defines ``VERB``. Observers are notified of the
    runs of an `observed` command.
    """

    module: str
    help: str
    observed: bool = False

    def load(self) -> Any:
        """Import the module and return its ``VERB``."""
        return importlib.import_module(f"hasteward.builtin.{self.module}").VERB


VERBS: dict[str, Entry] = {
    "triage": Entry("triage.command", "Report the health of a cluster, with the evidence.", observed=True),
    "backup": Entry("backup.command", "Back a cluster up into a restic repository.", observed=True),
    "restore": Entry("restore.command", "Restore a proven snapshot.", observed=True),
    "verify": Entry(
        "verify.command", "Test a snapshot: restore it into a scratch server, and compare.", observed=True
    ),
    "repair": Entry(
        "repair.command", "Repair unhealthy members, the least destructive way that works.", observed=True
    ),
    "undo": Entry("undo.command", "Undo an unfinished repair, or the last restore.", observed=True),
    "export": Entry("export.command", "Write a snapshot to a file, checked byte by byte.", observed=True),
    "check": Entry(
        "check.command",
        "Check a repository for damage, and show which backups can be restored.",
        observed=True,
    ),
    "stats": Entry(
        "stats.command", "Show how much space the backups of each cluster take, and how they grow."
    ),
    "diff": Entry("diff.command", "Compare two backups: which databases and tables have grown."),
    "mount": Entry("mount.command", "Mount the backups of a repository as files in a directory."),
    "get backups": Entry("backups.command", "List the snapshots of a repository."),
    "get policies": Entry("policies.command", "List the backup policies, and how many clusters each has."),
    "get repositories": Entry("repositories.command", "List the known repositories and their state."),
    "get status": Entry("status.command", "Show the health of all clusters."),
    "run": Entry(
        "jobs.command", "Run the jobs of the configuration file, one after the other.", observed=True
    ),
    "serve": Entry("operator.command", "Run the operator, which carries out BackupPolicies."),
    "prune": Entry(
        "prune.command", "Remove the backups that a retention policy does not keep.", observed=True
    ),
    "init": Entry("init.command", "Create a repository. No other command does.", observed=True),
    "copy": Entry("copy.command", "Copy backups to other repositories.", observed=True),
    "key list": Entry("keys.list", "List the keys of a repository, one for each password."),
    "key add": Entry("keys.add", "Add a password that opens a repository.", observed=True),
    "key rotate": Entry("keys.rotate", "Replace a repository's password where it is stored.", observed=True),
    "key remove": Entry(
        "keys.remove", "Remove a key, so that its password no longer opens the repository.", observed=True
    ),
    "recover": Entry(
        "s3.command", "Restore deleted or overwritten files of a repository in S3.", observed=True
    ),
    "doctor": Entry("doctor.command", "Check that everything hasteward needs is in place."),
    "engines": Entry("engines.command", "List the installed engines and what they can do."),
    "config show": Entry("about.config", "Print every setting and where its value comes from."),
    "completion": Entry("about.completion", "Print the completion script of a shell."),
    "version": Entry("about.version", "Print the version."),
}

GROUPS: dict[str, str] = {
    "get": "List backups, clusters and repositories.",
    "key": "Manage the passwords of a repository.",
    "config": "Show the configuration.",
}

OBSERVED = tuple(command for command, entry in VERBS.items() if entry.observed)

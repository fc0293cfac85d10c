"""The CloudNativePG demo: backup, data loss, restore, and the failure of a member."""

from __future__ import annotations

import gzip

from hasteward_lab.demo.deleted_rows import recover_deleted_rows
from hasteward_lab.demo.play import repository
from hasteward_lab.demo.stage import Stage
from hasteward_lab.lab import Lab
from hasteward_lab.state import LabError, state_dir

FILES = ("shop.sql", "checksums.sql")
_WHERE = ("-e", "cnpg", "-c", "pg", "-n", "db")
_PSQL = ("psql", "-U", "postgres", "-d", "app", "-q")


def tell(stage: Stage, name: str) -> None:
    """Run the demo."""
    _start_cluster_with_data(stage, name)
    primary = Lab.attach(name).primary
    stage.say("What does it hold? One checksum per table, sequence and large object.")
    before = _checksums(stage, name, primary)
    _show_backup(stage)
    stage.say("The accident: a table dropped, rows changed, the sequence set back.")
    accident = "DROP TABLE orders; UPDATE customers SET name = 'oops'; SELECT setval('invoice', 1)"
    _psql(stage, name, primary, accident)
    if _checksums(stage, name, primary) == before:
        raise LabError("the accident changed nothing")
    stage.say("Read the plan, then restore. The replaced data stays as a pre-restore copy.")
    stage.run("hasteward", "restore", *_WHERE, "--dry-run")
    stage.run("hasteward", "restore", *_WHERE, "--yes")
    after = _checksums(stage, name, primary)
    if after != before:
        raise LabError("the restored data is not what was backed up")
    stage.say(f"Equal: all {len(before.splitlines())} checksums are those from before the accident.")
    psql = ("hasteward", "lab", "exec", "--name", name, primary, "--", *_PSQL, "-A", "-t")
    recover_deleted_rows(stage, (*_WHERE, "--database", "app"), psql, sql_flag="-c")
    _show_member_failure(stage, name)
    _show_export(stage)


def _start_cluster_with_data(stage: Stage, name: str) -> None:
    stage.say("Three real PostgreSQL servers behind an emulated Kubernetes API.")
    stage.run("hasteward", "lab", "up", "--name", name)
    stage.environment["KUBECONFIG"] = str(state_dir(name).kubeconfig)  # as `lab up` has just printed
    # The service account that deploy/rbac binds for restores, not the administrator.
    repository(stage, HASTEWARD_CONTEXT="repair")
    exec_psql = (
        "hasteward",
        "lab",
        "exec",
        "--name",
        name,
        "pg-1",
        "--",
        *_PSQL,
        "-o",
        "/dev/null",
        "-f",
        "-",
    )
    stage.run(*exec_psql, stdin=stage.folder / "shop.sql")
    stage.say("How is it?")
    stage.run("hasteward", "triage", *_WHERE)


def _show_backup(stage: Stage) -> None:
    stage.say("Create a repository and back up. The dump is checksummed from the server to the repository.")
    stage.run("hasteward", "init")
    stage.run("hasteward", "backup", *_WHERE)
    stage.run("hasteward", "get", "backups")


def _show_member_failure(stage: Stage, name: str) -> None:
    stage.say("A replica dies. Triage names the replica and the missing evidence, and exits with status 20.")
    stage.run("hasteward", "lab", "break", "--name", name, "stop", "pg-3")
    stage.run("hasteward", "triage", *_WHERE, expect=(20,))


def _show_export(stage: Stage) -> None:
    stage.say("Export the backup to a file. The export verifies the checksums.")
    stage.run("hasteward", "export", *_WHERE, "--snapshot", "latest", "-o", "shop.sql.gz")
    with gzip.open(stage.folder / "shop.sql.gz") as file:
        lines = sum(1 for _ in file)
    stage.say(f"shop.sql.gz holds {lines} lines of SQL that plain psql replays. That is the demo.")


def _psql(stage: Stage, name: str, primary: str, sql: str) -> None:
    stage.run("hasteward", "lab", "exec", "--name", name, primary, "--", *_PSQL, "-o", "/dev/null", "-c", sql)


def _checksums(stage: Stage, name: str, primary: str) -> str:
    argv = ("hasteward", "lab", "exec", "--name", name, primary, "--", *_PSQL, "-A", "-t", "-f", "-")
    return stage.run(*argv, stdin=stage.folder / "checksums.sql")

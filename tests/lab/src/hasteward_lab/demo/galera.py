"""The Galera demo: backup, data loss, restore, and the failure of a member."""

from __future__ import annotations

from hasteward_lab.demo.deleted_rows import recover_deleted_rows
from hasteward_lab.demo.play import repository
from hasteward_lab.demo.stage import Stage
from hasteward_lab.state import LabError, state_dir

FILES = ("shop-galera.sql",)
_WHERE = ("-e", "galera", "-c", "db", "-n", "db")
_MEMBERS = ("db-0", "db-1", "db-2")


def tell(stage: Stage, name: str) -> None:
    """Run the demo."""
    stage.say("Three real MariaDB servers with Galera behind an emulated Kubernetes API and operator.")
    lab_flags = ("--part", "mariadb", "--cluster", "db", "--namespace", "db")
    stage.run("hasteward", "lab", "up", "--name", name, *lab_flags)
    stage.environment["KUBECONFIG"] = str(state_dir(name).kubeconfig)  # as `lab up` has just printed
    # The service account that deploy/rbac and deploy/galera bind for restores, not the administrator.
    repository(stage, HASTEWARD_CONTEXT="repair")
    _run_sql(stage, name, "db-0", stdin="shop-galera.sql")
    stage.say("How is it?")
    stage.run("hasteward", "triage", *_WHERE)
    stage.say("Back up the least loaded member.")
    stage.run("hasteward", "init")
    stage.run("hasteward", "backup", *_WHERE)
    before = _checksums(stage, name)
    stage.say("The accident happens on one member, and replicates to all.")
    _run_sql(stage, name, "db-1", "DROP TABLE shop.orders; DELETE FROM shop.customers")
    stage.say("The restore loads next to the live data, compares checksums on all members, then swaps.")
    stage.run("hasteward", "restore", *_WHERE, "--dry-run")
    stage.run("hasteward", "restore", *_WHERE, "--yes")
    if _checksums(stage, name) != before:
        raise LabError("the restored data is not what was backed up")
    stage.say("Equal on all three: the checksums match those from before the accident.")
    client = (*_client_command(name, "db-0"), "shop")
    recover_deleted_rows(stage, (*_WHERE, "--database", "shop"), client, sql_flag="-e")
    _show_member_failure(stage, name)


def _show_member_failure(stage: Stage, name: str) -> None:
    stage.say("A member crashes before it can save its position. Triage exits with status 20.")
    stage.run("hasteward", "lab", "break", "--name", name, "stop", "db-2")
    stage.run("hasteward", "triage", *_WHERE, expect=(20,))
    stage.say("A deep triage recovers its position from a copy of its files. No commit is lost.")
    stage.run("hasteward", "triage", *_WHERE, "--deep", expect=(20,))


def _checksums(stage: Stage, name: str) -> list[str]:
    return [_run_sql(stage, name, pod, "CHECKSUM TABLE shop.customers, shop.orders") for pod in _MEMBERS]


def _run_sql(stage: Stage, name: str, pod: str, sql: str = "", *, stdin: str = "") -> str:
    """Run `sql` on a member, or else the demo file named by `stdin`, and return the output."""
    client = _client_command(name, pod)
    if stdin:
        return stage.run(*client, stdin=stage.folder / stdin)
    return stage.run(*client, "-e", sql)


def _client_command(name: str, pod: str) -> tuple[str, ...]:
    """Return the command for the mariadb client in a member's container, which has the password."""
    script = 'exec mariadb -uroot -p"$MARIADB_ROOT_PASSWORD" -NB "$@"'
    return ("hasteward", "lab", "exec", "--name", name, pod, "--", "sh", "-c", script, "sh")

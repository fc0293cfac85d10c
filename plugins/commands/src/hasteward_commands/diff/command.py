"""``hasteward diff``."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from hasteward.cli.command import STORE_CODES, WORK_CODES, Argument, Command, PlainForm, Work
from hasteward.cli.shared import CLUSTER, ENGINE, NAME, NAMESPACE, PART, REPOSITORY
from hasteward.cli.shared.repository import SELECTING
from hasteward.config.setting import Kind, per_run
from hasteward.domain.errors import ExitCode, InvalidInput
from hasteward_commands.export.command import FILE, takes_stdout
from hasteward_commands.restore.command import AT, BEFORE, recovery_target
from hasteward_commands.scratch_settings import SCRATCH, scratch_options

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward_pitr.port import RecoveryTarget

ROWS = per_run("rows", Kind.BOOLEAN, "Count the missing, changed and new rows of each table.")
TABLES = per_run(
    "tables",
    Kind.LIST,
    "Compare only this table and its child tables; may be repeated.",
    metavar="NAME",
    spelled="--table",
)
CHANGED = per_run(
    "changed",
    Kind.LIST,
    "Also write SQL that resets this column to its old values. That SQL overwrites later changes. May be"
    " repeated.",
    metavar="TABLE.COLUMN",
)
TRUST_KEY = per_run(
    "trust_key",
    Kind.LIST,
    "Assume that rows of this table with the same key are the same row, so that child rows of a changed row"
    " are not conflicts. May be repeated.",
    metavar="TABLE",
)
#: This flag exists because the messages about choosing a snapshot, shared with ``restore``, name it.
SNAPSHOT_IDS = per_run(
    "snapshot_ids", Kind.LIST, "With --rows: the same as SNAPSHOT.", metavar="ID", spelled="--snapshot"
)


def _manifests_work(inputs: Inputs) -> Work:
    """Build the work of ``diff`` without ``--rows``, which compares two backups by their manifests."""
    from hasteward.domain.snapshots.listing import SnapshotFilter
    from hasteward_commands.diff.request import DiffRequest
    from hasteward_commands.diff.text import diff

    settings = inputs.settings
    engine, namespace, cluster = (settings.text(name) for name in ("engine", "namespace", "cluster"))
    wanted = SnapshotFilter(engine.lower(), namespace, cluster)
    return Work(DiffRequest(inputs.repository(), inputs.words("snapshot"), wanted), diff)


def _recovery_target(inputs: Inputs) -> RecoveryTarget | None:
    """Return the point in time that ``--at`` or ``--before`` names, or None if neither is given."""
    at = "".join(inputs.typed(AT.name))
    before = "".join(inputs.typed(BEFORE.name))
    if before.isspace():
        raise InvalidInput("--before is empty", code="setting.invalid")
    return recovery_target(inputs, at, before) if inputs.typed(AT.name) or before else None


def _rows_work(inputs: Inputs) -> Work:
    """Build the work of ``diff --rows``. `inputs.typed` reads only flags, not variables or the file."""
    from hasteward_commands.diff.row_text import row_diff
    from hasteward_commands.diff.rows import RowDiffRequest

    settings = inputs.settings
    request = RowDiffRequest(
        replace(inputs.cluster(), selection=inputs.configured_selection()),
        inputs.repository(),
        snapshots=inputs.words("snapshot") + inputs.typed(SNAPSHOT_IDS.name),
        # Variables that were set for a repair must neither choose the source nor replace a reviewed file.
        instance=settings.integer("instance") if inputs.typed("instance") else None,
        force=bool(inputs.typed("force")),
        moment=_recovery_target(inputs),
        scratch=scratch_options(settings),
        databases=inputs.typed("database"),
        tables=inputs.typed(TABLES.name),
        changed=inputs.typed(CHANGED.name),
        trusted_keys=inputs.typed(TRUST_KEY.name),
        file="".join(inputs.typed(FILE.name)),
        selection=inputs.selection(),
        flags=inputs.flags("config", *(setting.name for setting in REPOSITORY)),
    )
    return Work(request, row_diff, to_stderr=takes_stdout(inputs))


def _work(inputs: Inputs) -> Work:
    return _rows_work(inputs) if inputs.settings.flag(ROWS.name) else _manifests_work(inputs)


_MANIFESTS = Command(
    _manifests_work,
    "Give two snapshot ids, or one id to compare with the previous backup. Without ids, the cluster's last"
    " two backups are compared. Only manifests and file lists are read.",
    settings=(ENGINE, NAME, NAMESPACE, *REPOSITORY),
    arguments=(Argument("snapshot", required=False, several=True),),
    exit_codes={**STORE_CODES, ExitCode.INVALID: "a value is invalid, or fewer than two backups match"},
    notes=SELECTING,
    data="hasteward_commands.diff.request:DiffData",
)
COMMAND = Command(
    _work,
    f"{_MANIFESTS.details} With --rows, it compares a snapshot, by default the latest backup, with the live"
    " data or a second snapshot. The live server is only read.",
    settings=(
        *(ROWS, *PART, TABLES, FILE, CHANGED, TRUST_KEY, AT, BEFORE, SNAPSHOT_IDS),
        *(*SCRATCH, *CLUSTER, *REPOSITORY),
    ),
    arguments=_MANIFESTS.arguments,
    exit_codes={
        **WORK_CODES,
        ExitCode.INVALID: "a value is invalid, too few backups match, or the file exists",
        ExitCode.PARTIAL: "with --rows: a database is gone, or a table did not fit into TMPDIR",
        ExitCode.UNPROVEN: "the stored data does not match its checksums",
    },
    notes={
        "database": "Database to compare. Default: every database that has tables.",
        "file": "Write SQL that inserts the missing rows to this file. `-` is standard output.",
        "at": "Compare the data as of this time, such as 14:31. It is recovered from the WAL or binlog.",
        "before_change": "Compare the data as it was just before this transaction. `hasteward get changes`"
        " lists the ids.",
        "instance": "Compare the `diverged` snapshot of member N. The environment variable is ignored.",
        "force": "Overwrite the output file, and override the recovery checks that allow it. The environment"
        " variable is ignored.",
        "scratch_namespace": "With --at or --before, for binary logs in Kubernetes: namespace for the pod of"
        " the scratch server.",
        "programs": "With --at or --before: directory of the database binaries on the host of the scratch"
        " server.",
    },
    data="hasteward_commands.diff.row_results:AnyDiffData",
    examples=(
        "hasteward diff 4f2a9c1e 91be07d3 --backups-path /backups",
        "hasteward diff --rows -c shop --database shop -o back.sql",
    ),
    observed=True,
    plain=PlainForm(_MANIFESTS, unless=ROWS),
    essential=("cluster", "namespace", "backups_path", "rows", "database", "tables", "file", "changed", "at"),
)
